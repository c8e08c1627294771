/**
 * Tests every page of the dashboard in Chromium, with an empty, a healthy and a failing cluster. Each is reached by keyboard, and
 * is checked on a desktop and a phone, in light and dark. The dashboard is mounted under a prefix.
 */
import t, { type Test } from 'tap'
import { launchBrowser, noBrowser, openPage } from '../../../support/browser.js'
import { accessibilityViolations, pressByKeyboard, sidewaysOverflows } from '../../../support/page-checks.js'
import { DashboardScenes, longName, markup } from './dashboard-scenes.js'

t.setTimeout(600_000)
t.test('the pages', { skip: noBrowser, timeout: 600_000 }, async (t) => {
  const scenes = new DashboardScenes()
  const browser = await launchBrowser()
  t.teardown(() => browser.close().finally(() => scenes.stop()))
  await scenes.empty()
  const { url, link } = scenes.manager.dashboard!
  const base = `${url}ops/skein/`
  const { page, problems } = await openPage(browser, url)
  await page.route(`${base}**`, (route) => route.continue({ url: route.request().url().replace(base, url) }))
  const outside: string[] = []
  await page.getByLabel('Access key').waitFor()
  page.on('request', (request) => request.url().startsWith(base) || outside.push(request.url()))
  await page.goto(link({ operate: true }).replace(url, base))
  const go = (address: string) => page.goto(`${base}#/${address}`)
  const sections = () => page.getByRole('navigation', { name: 'Sections' }).getByRole('link').allTextContents()
  const crumbs = page.getByRole('navigation', { name: 'Breadcrumbs' }).getByRole('listitem')

  /** Follows each link by keyboard, and checks the page that it opens. */
  const walk = async (t: Test, ...steps: (readonly [link: string, lastCrumb?: string])[]): Promise<void> => {
    for (const [label, crumb = label] of steps) {
      await page.locator('main').waitFor()
      await page.getByText(label, { exact: true }).first().waitFor()
      await pressByKeyboard(page, label)
      await crumbs.last().getByText(crumb, { exact: true }).waitFor()
      for (const [width, colorScheme] of [
        [390, 'dark'],
        [1280, 'light'],
      ] as const) {
        await page.setViewportSize({ width, height: 1000 })
        await page.emulateMedia({ colorScheme })
        t.strictSame([await accessibilityViolations(page), await sidewaysOverflows(page)], [[], []], `${crumb} at ${width} px`)
      }
    }
  }
  const fitsOneScreen = async (t: Test) => t.equal(await page.evaluate('document.documentElement.scrollHeight'), 1000)

  await t.test('an empty cluster has no section of queues', async (t) => {
    await walk(t, ['Services'], ['Nodes'], ['Events'], ['Overview'])
    t.strictSame(await sections(), ['Overview', 'Services', 'Nodes', 'Events'])
  })

  await t.test('40 services in eight stacks on five nodes fit one screen, and logs keep their colours', async (t) => {
    await scenes.healthy()
    await page.locator('#tasks', { hasText: '40 / 40' }).waitFor()
    await page.getByRole('link', { name: 'All 40 services' }).waitFor()
    t.equal(await page.getByRole('region', { name: 'Stacks and services' }).locator('tbody tr').count(), 8)
    await fitsOneScreen(t)
    await walk(t, ['shop'], ['shop_web'], ['Logs'])
    t.strictSame((await crumbs.allTextContents()).slice(1), ['Services', 'shop', 'shop_web', 'Logs'])
    t.equal(await page.locator('.ansi-green.ansi-bold').textContent(), 'ready')
    t.equal(await page.locator('.ansi-red').textContent(), markup)
    await walk(t, ['Services'], ['Queues'], ['mail'], ['Nodes'], ['m1'])
    t.match(await page.locator('.meters').textContent(), /Host CPU(?:100|\d\d?)% of \d+ cores?/)
  })

  await t.test('Back returns to the same place in a list, and a link opens a page at its top', async (t) => {
    await page.setViewportSize({ width: 1280, height: 400 })
    await go('services')
    const last = page.getByRole('button', { name: 'wiki_worker', exact: true })
    await last.scrollIntoViewIfNeeded()
    const place = await page.evaluate('scrollY')
    await last.click()
    await page.getByRole('heading', { name: 'Service wiki_worker' }).waitFor()
    t.equal(await page.evaluate('scrollY'), 0)
    await page.goBack()
    await page.getByLabel('Filter').waitFor()
    t.equal(await page.evaluate('scrollY'), place)
  })

  await t.test('the keyboard can scroll the trace of a dead job', async (t) => {
    await scenes.deadJob()
    await page.setViewportSize({ width: 390, height: 1000 })
    await go('queues/default/mail?state=dead')
    await page.locator('.jobs a').click()
    await page.locator('.job details pre').waitFor()
    t.strictSame([await accessibilityViolations(page), await sidewaysOverflows(page)], [[], []])
  })

  await t.test('an expanded problem stays while worse ones arrive', async (t) => {
    await go('')
    const title = page.getByText('Queue mail has 1 dead job')
    await title.click()
    await scenes.failing()
    await page.locator('.problem.bad').nth(2).waitFor()
    t.ok(await title.isVisible())
    await title.click()
  })

  await t.test('problems are one line each, and a crash loop is one event with its message', async (t) => {
    await walk(t, ['Overview'])
    await page.getByRole('region', { name: 'Needs attention' }).getByText('Show more').waitFor()
    await fitsOneScreen(t)
    await walk(t, [longName], ['Services'], ['mailer'], ['Nodes'], ['Events'])
    await page.getByText('Service render needs more nodes').waitFor()
    await page.getByLabel('Filter').pressSequentially('database_url')
    await page.waitForURL(/text=database_url$/)
    await page.reload()
    const crash = page.locator('.events > li', { hasText: /times since/ })
    t.equal(await crash.locator('.message').textContent(), `Error: DATABASE_URL is not set ${markup}`)
    t.notOk(await crash.locator('pre').isVisible(), 'the trace is folded')
    t.equal(await page.locator('img').count(), 0)
  })

  await t.test('the address of something that is gone says so, and links back', async (t) => {
    t.strictSame(problems, [])
    await go('services/render')
    await scenes.manager.services.remove('render')
    await page.getByText('Service render was removed').waitFor()
    await walk(t, ['Back to the services', 'Services'])
    for (const [address, back] of [
      ['services/render', 'services'],
      ['stack-logs/gone', 'services'],
      ['terminal/gone', 'services'],
      [`nodes/${markup}%`, 'nodes'],
      ['queues/default/gone', 'queues'],
      ['constructor', 'overview'],
    ] as const) {
      await go(address)
      await page.getByRole('link', { name: `Back to the ${back}` }).click()
      await crumbs.last().getByText(back).waitFor()
    }
    // The page's reads race with the removal, and the browser logs each one that finds the service gone.
    t.strictSame([problems.filter((text) => !text.includes('status of 404')), outside], [[], []])
  })
})
