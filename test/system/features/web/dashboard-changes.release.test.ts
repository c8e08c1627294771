/**
 * Tests in Chromium that the dashboard changes only what the user was shown, and says what is true of a crash loop, a terminal and
 * a job. `manager` is a running peer with a worker `w1` and a service `web`, and `skein` starts the command line.
 */
import t from 'tap'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { cleanups, invite, manager, skein, task } from '../../../cluster/features/web/dashboard-site.js'
import { launchBrowser, noBrowser, openPage } from '../../../support/browser.js'
import { sidewaysOverflows } from '../../../support/page-checks.js'
import { saveScreenshots } from './screenshots.js'

t.setTimeout(300_000)
t.test('in a browser', { skip: noBrowser, timeout: 300_000 }, async (t) => {
  const browser = await launchBrowser()
  cleanups.push(() => browser.close())
  const { url } = await skein('dashboard', '--connect', invite.manager).next()
  const { page } = await openPage(browser, url)
  await page.locator('main').waitFor()
  const go = (address: string) => page.goto(`${url.split('#')[0]}#/${address}`)
  const button = (name: string) => page.getByRole('button', { name, exact: true })
  const [dialog, submit] = [page.locator('dialog'), page.locator('dialog [type=submit]')]
  const update_config = { monitor: '1ms' }
  const greet = (replicas: number) => ({ 'x-skein-driver': 'inline', command: 'greet', deploy: { replicas, update_config } })
  const deploy = (name: string, services: object, wait = true) =>
    manager.stacks.deploy({ name, text: JSON.stringify({ services }) }, { wait })

  await t.test('a rollback does not remove a service that its plan has not named', async (t) => {
    const names = async () => (await manager.services.list()).items.map(({ name }) => name)
    await deploy('blog', { app: greet(2) })
    await deploy('blog', { app: greet(5) })
    await go('stacks/blog')
    await button('Roll back blog to release 1').click()
    await dialog.getByText('blog_app is updated: ~ mode.replicas 5 → 2').waitFor()
    await deploy('blog', { app: greet(5), search: greet(1) })
    await submit.click()
    await dialog.getByText('the plan has changed').waitFor()
    await dialog.getByText('blog_search is removed').waitFor()
    await saveScreenshots(page, 'stale-plan')
    t.ok((await names()).includes('blog_search'))
    await submit.click()
    await dialog.waitFor({ state: 'detached' })
    await button('blog_search').waitFor({ state: 'detached' })
    t.notOk((await names()).includes('blog_search'))
  })

  await t.test('a drain is refused once its plan has changed', async (t) => {
    await go('nodes/w1')
    await button('Drain w1').click()
    await dialog.getByText(/^web: moves/).waitFor()
    await manager.services.create({ name: 'api', task, mode: { replicas: 8 }, update: { monitorMs: 1 } }, { wait: true })
    await submit.click()
    await dialog.getByText('the plan has changed').waitFor()
    await dialog.getByText(/^api: moves/).waitFor()
    t.equal((await manager.nodes.get('w1')).availability, 'active')
    await button('Close').click()
  })

  await t.test('Back closes a dialog', async (t) => {
    await go('services/web')
    await button('Stop web').click()
    await dialog.waitFor()
    await page.goBack()
    await dialog.waitFor({ state: 'detached' })
    t.notOk((await manager.services.get('web')).stopped)
  })

  await t.test('a crash loop is one true sentence, and its fix has one version number', async (t) => {
    const app = (script: string) => ({
      app: { command: ['sh', '-c', script], deploy: { replicas: 2, update_config, restart_policy: { delay: '100ms' } } },
    })
    await deploy('shop', app('echo no database; exit 1'), false)
    await go('events')
    await page
      .getByText(/\d+× Tasks of shop_app failed on (m1|w1|m1 and w1): /)
      .first()
      .waitFor()
    await saveScreenshots(page, 'events')
    await deploy('shop', app('exec sleep 600'))
    await go('services/shop_app')
    const event = await page
      .getByText(/finished updating to version/)
      .first()
      .textContent()
    const version = /version (\d+)/.exec(String(event))?.[1]
    await page
      .locator('td[data-label=Version]', { hasText: String(version) })
      .nth(1)
      .waitFor()
    t.equal(String((await manager.services.get('shop_app')).specVersion), version)
  })

  await t.test('in a process’s terminal, Ctrl-C drops the line, Ctrl-D ends the input, and quotes hold', async (t) => {
    await page.getByRole('link', { name: 'Terminal in shop_app.1' }).click()
    await page.locator('.xterm-helper-textarea:focus').waitFor()
    await page.keyboard.type('echo first')
    await page.keyboard.press('Control+c')
    await page.keyboard.type('echo $((6 * 7))\n')
    await page.locator('.xterm-rows').getByText('42').waitFor()
    await page.keyboard.press('Control+d')
    await page.getByText('The command exited with code 0.').waitFor()
    await saveScreenshots(page, 'terminal')
    t.notMatch(await page.locator('.xterm-rows').textContent(), 'firstecho')
    for (const [command, shown] of [
      ['sh -c "echo a b; exit 4"', 'exited with code 4'],
      ['sh -c "echo', 'is never closed'],
      ['ls | wc', '| needs a shell'],
    ] as const) {
      await page.getByLabel('Command').fill(command)
      await button('New session').click()
      await page.getByText(shown).waitFor()
    }
    t.match(await page.locator('.xterm-rows').textContent(), 'a b')
  })

  await t.test('a job is found despite a space after its id, and says why it may have no logs', async (t) => {
    const queue = createQueue(manager, 'mail', { attemptsMax: 1 })
    const worker = queue.work(() => Promise.reject(new Error('550 no such mailbox')))
    await Promise.allSettled([(await queue.add('exact', { id: 'bob' })).result()])
    await worker.stop()
    await queue.add('spaced', { id: ' bob' })
    await go('queues/default/mail')
    for (const [id, data] of [
      [' bob', "'spaced'"],
      ['bob ', "'exact'"],
    ] as const) {
      await page.getByLabel('Job id').fill(id)
      await page.keyboard.press('Enter')
      await page.getByText(data).waitFor()
    }
    t.match(await page.locator('.job').textContent(), 'before the last change of leader are lost')
    await saveScreenshots(page, 'job', page.getByText('are lost'))
  })

  await t.test('on a phone, buttons fit a finger, and tabs with large text stay apart', async (t) => {
    await page.setViewportSize({ width: 390, height: 720 })
    await go('services/web')
    await button('Scale web').waitFor()
    await saveScreenshots(page, 'service')
    for (const each of await page.locator('.small, .button').all()) t.ok(Number((await each.boundingBox())?.height) >= 40)
    await page.addStyleTag({ content: '.sections a { font-size: 26px !important }' })
    const gaps = await page.evaluate<number[]>(`[...document.querySelectorAll('.sections a')]
      .map((tab) => { const words = new Range(); words.selectNodeContents(tab); return words.getBoundingClientRect() })
      .flatMap((box, at, all) => (all[at + 1]?.top === box.top ? all[at + 1].left - box.right : []))`)
    t.ok(gaps.length > 0 && gaps.every((gap) => gap >= 16), gaps.join())
    t.strictSame(await sidewaysOverflows(page), [])
    await saveScreenshots(page, 'large-text')
  })

  await t.test('a used link says where the next one is', async (t) => {
    const other = await openPage(browser, url)
    t.match(await other.page.getByRole('alert').textContent(), 'A new link waits in the terminal')
    await saveScreenshots(other.page, 'used-link')
  })
})
