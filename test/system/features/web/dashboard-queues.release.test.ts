/**
 * Tests the dashboard's queue page in Chromium, with 100,000 jobs. `manager` is a running peer, `markup` is HTML that must be
 * shown as text, and `cleanups` collects teardown steps. `problems` collects console errors and requests to other origins. Set
 * SCREENSHOTS to a folder to save screenshots.
 */
import { once } from 'node:events'
import type { Page } from 'playwright-core'
import t from 'tap'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { cleanups, manager, markup } from '../../../cluster/features/web/dashboard-site.js'
import { launchBrowser, noBrowser, openPage } from '../../../support/browser.js'

async function saveScreenshots(page: Page, name: string): Promise<void> {
  if (process.env.SCREENSHOTS === undefined) return
  for (const colorScheme of ['dark', 'light'] as const) {
    await page.emulateMedia({ colorScheme })
    await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${colorScheme}.png`, fullPage: true })
  }
}

async function confirm(page: Page, name: string): Promise<void> {
  await page.getByRole('button', { name, exact: true }).first().press('Enter')
  await page.locator('dialog [type=submit]').press('Enter')
  await page.locator('dialog').waitFor({ state: 'detached' })
}

t.setTimeout(300_000)
t.test('in a browser', { skip: noBrowser, timeout: 300_000 }, async (t) => {
  const { url, link } = manager.dashboard!
  const mail = createQueue(manager, 'mail', { attemptsMax: 2, backoffMs: 0 })
  const failing = mail.work(function sendMail() {
    throw new Error(`550 no such mailbox ${markup}`)
  })
  const data = { to: 'user@example.com', body: markup, at: new Date(0) }
  const dead = await mail.addMany(Array.from({ length: 25 }, (_, at) => ({ id: `bounce/${at}`, data })))
  await Promise.allSettled(dead.map((job) => job.result()))
  await failing.stop()
  await mail.addMany(Array.from({ length: 100_000 }, (_, at) => ({ id: `news/${at}`, data: at })))
  await manager.namespaces.create({ name: 'shop', allow: ['all'] })
  // `odd` is a queue name and job id that needs escaping in both URLs and HTML.
  const [shop, odd] = [manager.namespace('shop'), `../a+b?c=%2F&d#é ${markup}`]
  await createQueue(shop, odd).add('private', { id: odd })
  await createQueue(shop, odd).schedule(odd, null, { everyMs: 86_400_000 })

  const browser = await launchBrowser()
  cleanups.push(() => browser.close())
  const { page, problems } = await openPage(browser, link({ operate: true }))
  const linkTo = (name: string | RegExp) => page.getByRole('link', { name, exact: true })
  const job = page.getByRole('region', { name: 'Job', exact: true })
  const find = async (id: string) => {
    await page.getByLabel('Job id').fill(id)
    await page.keyboard.press('Enter')
  }

  await t.test('an alert links to the dead jobs, whose data and stack traces are shown as text', async (t) => {
    await linkTo('Queues').click()
    await page.getByRole('cell', { name: '100,000' }).waitFor()
    await saveScreenshots(page, 'queues')
    await linkTo('Overview').click()
    await page.getByText('Queue mail has 25 dead jobs').click()
    await linkTo('Queue mail').click()
    await linkTo('bounce/3').click()
    await page.reload()
    await job.getByText(`body: '${markup}'`).waitFor()
    t.match(await job.locator('details[open] pre').textContent(), /550 no such mailbox <img.*\n +at sendMail/)
    t.equal(await page.locator('img').count(), 0)
  })

  await t.test('a page of 100,000 jobs is a few kilobytes, and any job is found by its id', async (t) => {
    await linkTo(/^waiting 100,000$/i).click()
    await linkTo('news/0').waitFor()
    const response = page.waitForResponse(/api\/jobs\/.*after=/)
    for (const [name, first] of [
      ['Next', 20],
      ['Next', 40],
      ['Previous', 20],
      ['First', 0],
    ] as const) {
      await page.getByRole('button', { name }).press('Enter')
      await linkTo(`news/${first}`).waitFor()
      t.strictSame(
        await page.locator('.jobs a').allInnerTexts(),
        Array.from({ length: 20 }, (_, at) => `news/${first + at}`),
      )
    }
    t.ok((await (await response).body()).length < 4_000)
    t.ok((await page.locator('*').count()) < 600)
    await find('nothing')
    await job.getByText('no job with this id').waitFor()
    await mail.add(0, { id: 'late', delayMs: 3_600_000 })
    await find('late')
    await confirm(page, 'Promote late')
    await job.getByText('waiting', { exact: true }).waitFor()
    await mail.remove('late')
    await find('news/99999')
    await confirm(page, 'Cancel job news/99999')
    await job.getByText('cancelled', { exact: true }).waitFor()
  })

  await t.test('a page at the end of the long list costs about as much as a page of a short one', async (t) => {
    let after: string | undefined
    for (let done = 0; done < 199; done++) after = (await mail.list({ state: 'waiting', limit: 500, after })).next
    const headers = { authorization: `Bearer ${await page.evaluate<string>('sessionStorage.token')}` }
    const fastestMs = async (query: string, first: RegExp): Promise<number> => {
      const read = async () => (await fetch(`${url}api/jobs/default/mail?${query}`, { headers })).json()
      t.match(await read(), { rows: [{ id: first }] })
      const times: number[] = []
      while (times.length < 50) {
        const startMs = performance.now()
        await read()
        times.push(performance.now() - startMs)
      }
      return Math.min(...times)
    }
    const [shortMs, longMs] = [await fastestMs('state=dead', /bounce/), await fastestMs(`state=waiting&after=${after}`, /99500/)]
    t.ok(longMs < 4 * shortMs, `${longMs.toFixed(1)} ms, compared with ${shortMs.toFixed(1)} ms`)
  })

  await t.test('a job links to what it waits for, and to what waits for it', async (t) => {
    const receipts = createQueue(manager, 'receipts')
    await receipts.add(null, { id: odd, after: [{ queue: 'mail', id: 'bounce/3' }] })
    await find('bounce/3')
    await job.getByText('Needed by').waitFor()
    await job.getByRole('link', { name: odd }).click()
    await job.getByText('Waits for').waitFor()
    await saveScreenshots(page, 'flow')
    await job.getByRole('link', { name: 'bounce/3' }).click()
    await job.getByText('Needed by').waitFor()
    t.equal(await page.locator('img').count(), 0)
    await receipts.remove(odd)
  })

  await t.test('throughput shows, a cancel aborts a running job, and dead jobs are retried', async (t) => {
    await mail.configure({ rateMax: 40 })
    let aborted: AbortSignal | undefined
    const worker = mail.work(
      async ({ id, signal, progress, log }) => {
        progress(id === 'news/0' ? 42 : { step: markup })
        log(`sending ${markup}`)
        if (id !== 'news/0') return 'sent'
        aborted = signal
        return await once(signal, 'abort')
      },
      { concurrency: 10, stopMs: 0 },
    )
    await page.getByRole('img', { name: /^Completed since .* at most [1-9]/ }).waitFor()
    await linkTo(/^active/i).click()
    await page.getByRole('region', { name: 'active jobs' }).waitFor()
    await page.getByRole('cell', { name: '42', exact: true }).waitFor()
    await mail.schedule(markup, null, { cron: '0 8 1 1 *', timezone: 'Europe/Berlin' })
    await page
      .getByRole('region', { name: 'Schedules' })
      .getByRole('row', { name: `${markup} 0 8 1 1 * (Europe/Berlin)` })
      .waitFor()
    await linkTo('news/0').click()
    await job.getByText(`sending ${markup}`).waitFor()
    await saveScreenshots(page, 'progress')
    await confirm(page, 'Cancel job news/0')
    await linkTo(/^cancelled 2$/i).waitFor()
    t.match(aborted?.reason, { code: 'ERR_SKEIN_JOB_CANCELLED' })
    await find('news/1')
    await job.getByText("'sent'").waitFor()
    await job.getByText(`step: '${markup}'`).waitFor()
    t.equal(await page.locator('img').count(), 0)
    await linkTo(/^dead 25$/i).click()
    await linkTo('bounce/3').click()
    await job.getByText('Attempt 2').waitFor()
    await saveScreenshots(page, 'queue')
    await worker.stop()
    await confirm(page, 'Retry bounce/3')
    await linkTo(/^dead 24$/i).waitFor()
    await confirm(page, 'Retry all dead jobs of mail')
    await page.getByText('No dead jobs.').waitFor()
    t.strictSame(problems, [])
    await page.close()
  })

  // Both roles see only their namespace's queues. A viewer may not read jobs, and a coordinator may read and cancel them.
  for (const role of ['viewer', 'coordinator'] as const)
    await t.test(`on a phone, a ${role} sees what skein queue would show`, async (t) => {
      const { page, problems } = await openPage(browser, url, { viewport: { width: 320, height: 640 } })
      await page.getByLabel('Access key').fill((await shop.access.create({ name: role, role })).key)
      await page.keyboard.press('Enter')
      if (role === 'viewer') await page.getByRole('link', { name: 'Queues', exact: true }).click()
      await page.getByLabel('Filter').pressSequentially('shop', { delay: 100 })
      t.equal(await page.getByLabel('Filter').inputValue(), 'shop', 'the filter keeps the focus')
      const sections = role === 'viewer' ? ['Overview', 'Services', 'Nodes', 'Queues', 'Events'] : ['Queues']
      const queues = page.getByRole('region', { name: 'Queues' }).getByRole('link')
      t.equal(await queues.textContent(), `shop/${odd}`)
      t.strictSame(await page.getByRole('navigation', { name: 'Sections' }).getByRole('link').allTextContents(), sections)
      await queues.click()
      if (role === 'viewer') await page.getByText('Jobs can hold private data.').waitFor()
      else {
        await page.locator('.jobs a').click()
        await page.getByText("'private'").waitFor()
        await page.getByText('every 86,400 s').waitFor()
        await saveScreenshots(page, 'phone')
        await confirm(page, `Cancel job ${odd}`)
        t.equal((await shop.queues.job(odd, odd))?.state, 'cancelled')
      }
      t.equal(await page.evaluate('document.documentElement.scrollWidth'), 320)
      t.strictSame(problems, [])
      await shop.access.revoke(role)
      await page.getByText('This session has ended.').waitFor()
      await page.close()
    })
})
