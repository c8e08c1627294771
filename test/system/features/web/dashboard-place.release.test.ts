/** Tests in Chromium that reload and Back return to the same place on every kind of the dashboard's pages. */
import t, { type Test } from 'tap'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { launchBrowser, noBrowser, openPage } from '../../../support/browser.js'
import { DashboardScenes } from './dashboard-scenes.js'

t.setTimeout(600_000)
t.test('the place', { skip: noBrowser, timeout: 600_000 }, async (t) => {
  const scenes = new DashboardScenes()
  const browser = await launchBrowser()
  t.teardown(() => browser.close().finally(() => scenes.stop()))
  await scenes.empty()
  await scenes.healthy()
  await scenes.deadJob()
  const { manager } = scenes
  const mail = createQueue(manager, 'mail')
  await mail.addMany(Array.from({ length: 50 }, (_, at) => ({ id: `news/${at}`, data: at })))
  for (let at = 10; at < 35; at++) {
    await mail.schedule(`digest-${at}`, null, { everyMs: 86_400_000 })
    await createQueue(manager, `list-${at}`).add(null, { delayMs: 3_600_000 })
  }
  const counter = { command: ['sh', '-c', 'seq -f "row-%g." 3000; exec sleep 600'] }
  await manager.services.create({ name: 'counter', task: counter, update: { monitorMs: 1 } }, { wait: true })
  const gpu = { constraints: ['node.labels.gpu == yes'] }
  await manager.services.create({ name: 'train', mode: { replicas: 25 }, task: counter, placement: gpu })

  const { url, link } = manager.dashboard!
  const { page, problems } = await openPage(browser, link({ operate: true }), { viewport: { width: 390, height: 400 } })
  await page.locator('main').waitFor()
  const go = (address: string) => page.goto(`${url}#/${address}`)
  const text = (words: string | RegExp) => page.locator('main').getByText(words).first()
  const panel = (name: string) => page.getByRole('region', { name, exact: true })

  /** Scrolls, and waits until the history has the position. Rows that arrive meanwhile must not move it. */
  const scroll = async (to: string): Promise<number> => {
    await page.addStyleTag({ content: 'body { overflow-anchor: none }' })
    const y = await page.evaluate<number>(`scrollTo(0, ${to}), scrollY`)
    await page.waitForFunction((y) => (Reflect.get(globalThis, 'history').state.place.scrollY ?? 0) === y, y)
    return y
  }

  /** Scrolls down. Then reloads, and follows a link and goes back. Each time, `isBack` and the position must hold again. */
  const keepsPlace = async (t: Test, isBack: () => Promise<unknown>): Promise<void> => {
    await isBack()
    const y = await scroll('0.7 * (document.body.scrollHeight - innerHeight)')
    const address = page.url()
    const leaveAndReturn = async (): Promise<void> => {
      // A real click would scroll up to the link first.
      await page.getByRole('link', { name: address.includes('events') ? 'Nodes' : 'Events', exact: true }).dispatchEvent('click')
      await page.getByRole('heading', { name: /^(Events|Nodes)$/ }).waitFor()
      t.equal(await page.evaluate('scrollY'), 0, 'a link opens a page at its top')
      await page.goBack()
    }
    for (const travel of [() => page.reload(), leaveAndReturn]) {
      await travel()
      await isBack()
      await page.waitForFunction((y) => Reflect.get(globalThis, 'scrollY') === y, y)
      t.equal(page.url(), address, `back at ${y} px`)
    }
  }

  await t.test('the overview, with an open problem and more rows', async (t) => {
    await text('Queue mail has 1 dead job').click()
    await panel('Stacks and services').getByText('Show more').click()
    await keepsPlace(t, async () => {
      await page.getByRole('link', { name: 'Queue mail', exact: true }).waitFor()
      await panel('Stacks and services').locator('tbody tr').nth(9).waitFor()
    })
  })

  for (const [address, filter, found] of [
    ['services', 'web', 'wiki_web'],
    ['nodes', 'w', 'w4'],
    ['queues', 'list', 'list-34'],
  ] as const)
    await t.test(`the list of ${address}, with its filter`, async (t) => {
      await go(address)
      await page.getByLabel('Filter').pressSequentially(filter)
      await keepsPlace(t, () => text(found).waitFor())
      t.equal(await page.getByLabel('Filter').inputValue(), filter)
    })

  await t.test('the events, with an open group and more rows', async (t) => {
    const task = { command: ['false'] }
    await manager.services.create({ name: 'once', mode: { replicas: 2 }, task, restart: { when: 'none' } })
    await go('events')
    await text('Show more').click()
    await text('2 times since').click()
    await keepsPlace(t, async () => {
      await page.locator('.events > li').nth(50).waitFor()
      await page.locator('details[open] p').first().waitFor()
    })
  })

  await t.test('a service, with a closed problem and more tasks', async (t) => {
    await go('services/train')
    await panel('Tasks').getByText('Show more').click()
    await page.locator('.problem[open] summary').click()
    await keepsPlace(t, async () => {
      await text('train.25').waitFor()
      await page.locator('.problem:not([open])').waitFor()
      await panel('Spec').waitFor()
    })
  })

  await t.test('a service, with a search in its logs', async (t) => {
    await go('services/counter')
    await page.getByLabel('Search the logs').fill('row-777.')
    await keepsPlace(t, () => page.locator('mark', { hasText: 'row-777.' }).waitFor())
  })

  for (const [address, last] of [
    ['stacks/shop', 'Release 1'],
    ['nodes/m1', 'Recent events'],
    ['stack-logs/shop?grep=ready', '5 lines in all'],
    ['services/gone', 'was not found'],
  ] as const)
    await t.test(address, async (t) => {
      await go(address)
      await keepsPlace(t, () => text(last).waitFor())
    })

  await t.test('a queue, with pages of jobs and schedules, and an open job', async (t) => {
    await go('queues/default/mail?state=waiting')
    await panel('waiting jobs').getByText('news/0').waitFor()
    await panel('waiting jobs').getByText('Next', { exact: true }).click()
    await panel('Schedules').getByText('Next', { exact: true }).click()
    await text('news/25').click()
    await keepsPlace(t, async () => {
      await panel('Job').getByText('Added').waitFor()
      await text('news/39').waitFor()
      await text('digest-34').waitFor()
    })
  })

  await t.test('the logs, at the line that was being read', async (t) => {
    await page.setViewportSize({ width: 1280, height: 720 })
    await go('logs/counter')
    await text('row-3000.').waitFor()
    await page.getByRole('log').evaluate((log) => log.scrollBy(0, -3_000))
    await page.waitForFunction(() => Reflect.get(globalThis, 'history').state.place.log?.bookmark)
    const line = text('row-2830.')
    const top = (await line.boundingBox())?.y
    await keepsPlace(t, async () => {
      await text('row-3000.').waitFor()
      t.equal((await line.boundingBox())?.y, top)
    })
  })

  await t.test('scrolling ends the return to a place', async (t) => {
    await page.setViewportSize({ width: 390, height: 400 })
    await go('services')
    await keepsPlace(t, () => text('wiki_web').waitFor())
    await scroll('100')
    await manager.services.remove('wiki_web')
    await text('wiki_web').waitFor({ state: 'detached' })
    t.equal(await page.evaluate('scrollY'), 100)
  })

  await t.test('the logs of a period do not return to a line that has left it', async (t) => {
    await go('logs/counter?last=1h')
    await text('row-3000.').waitFor()
    await page.getByRole('log').evaluate((log) => log.scrollBy(0, -3_000))
    await page.waitForFunction(() => Reflect.get(globalThis, 'history').state.place.log?.bookmark)
    await page.clock.setFixedTime(Date.now() + 7_200_000)
    await page.reload()
    await page.waitForFunction(() => !Reflect.get(globalThis, 'history').state.place.log.bookmark)
    t.equal(await page.locator('.line').count(), 0)
  })
  t.strictSame(problems, [])
})
