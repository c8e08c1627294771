/**
 * Tests the dashboard's Stop and Start buttons for services and stacks, in Chromium. `manager` is a running peer with a service
 * `web`, and `cleanups` collects teardown steps. `problems` collects console errors and requests to other origins.
 */
import t from 'tap'
import { cleanups, manager } from '../../../cluster/features/web/dashboard-site.js'
import { launchBrowser, noBrowser, openPage } from '../../../support/browser.js'

t.setTimeout(120_000)
t.test('Stop and Start in a browser', { skip: noBrowser, timeout: 120_000 }, async (t) => {
  // A service whose task is a function in the manager's process.
  const greet = { 'x-skein-driver': 'inline', command: 'greet' }
  const text = JSON.stringify({ services: { db: greet, app: { ...greet, depends_on: ['db'] } } })
  await manager.stacks.deploy({ name: 'blog', text }, { wait: false })
  const browser = await launchBrowser()
  cleanups.push(() => browser.close())
  // A sign-in link with the right to make changes.
  const { page, problems } = await openPage(browser, manager.dashboard!.link({ operate: true }))
  const button = (name: string) => page.getByRole('button', { name, exact: true })
  const confirm = async (name: string) => {
    await button(name).click()
    await page.locator('dialog [type=submit]').click()
    await page.locator('dialog').waitFor({ state: 'detached' })
  }
  const stopped = async () => (await manager.services.list()).items.flatMap(({ name, stopped }) => (stopped ? name : []))

  await button('web').click()
  await confirm('Stop web')
  await button('Start web').waitFor()
  t.strictSame([await stopped(), await button('Restart web').count()], [['web'], 0])
  await confirm('Start web')
  await button('Stop web').waitFor()
  t.strictSame(await stopped(), [])

  await page.goto(new URL('#/stacks/blog', page.url()).href)
  await confirm('Stop blog')
  await button('Stop blog').waitFor({ state: 'detached' })
  t.strictSame(await stopped(), ['blog_app', 'blog_db'])
  t.equal(await page.getByRole('cell', { name: 'stopped', exact: true }).count(), 2)
  await confirm('Start blog')
  await button('Start blog').waitFor({ state: 'detached' })
  t.strictSame([await stopped(), problems], [[], []])
})
