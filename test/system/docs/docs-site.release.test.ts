/** Builds the documentation site and uses it in Chromium. The first run installs the generator from the npm registry. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import t from 'tap'
import { launchBrowser, noBrowser, openPage } from '../../support/browser.js'
import { root } from '../../support/documents.js'
import { downloadEnv } from '../../support/download-env.js'

/** Searches, each with the headings of the result that must come first. */
const firstResults = {
  'take a lock': /distributed locks/i,
  mutex: /distributed locks/i,
  'roll back a deploy': /roll ?back/i,
  'figure 8': /Figure 8/,
}
/** Searches, each with a part of the address of a guide that must be among its first three results. */
const searches = {
  'leader election': 'coordination',
  'distributed lock': 'coordination',
  'service discovery': 'names',
  'high availability': 'clusters',
  'zero downtime': 'rollouts',
  'disaster recovery': 'disaster-recovery',
  RBAC: 'access',
  'multi-tenant': 'namespaces',
  'pub/sub': 'pubsub',
  'dead letter': 'queues',
  exponential: 'queues',
  jitter: 'queues',
  graceful: 'my-app',
  troubleshooting: 'troubleshooting',
  'rolling update': 'rollouts',
}
/** The number of diagrams that each page must draw. */
const diagrams = { 'concepts/how-it-works': 1, 'guides/rollouts': 1 }

t.test('the documentation site', { skip: noBrowser, timeout: 800_000 }, async (t) => {
  const server = spawn(process.execPath, ['site/main.mjs', '--port', '0'], {
    cwd: root,
    env: downloadEnv,
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const exited = once(server, 'exit')
  t.teardown(() => server.kill() && exited)
  let url: string | undefined
  for await (const line of createInterface(server.stdout)) {
    url = /http:\/\/127\S+/.exec(line)?.[0]
    if (url !== undefined) break
  }
  if (url === undefined) throw new Error('the site was not built')
  const browser = await launchBrowser()
  t.teardown(() => browser.close())
  const { page, problems } = await openPage(browser, url)
  await page.waitForLoadState('networkidle')

  await page.getByRole('button', { name: 'Search' }).click()
  const [input, results] = [page.locator('#localsearch-input'), page.locator('a.result')]
  const search = async (term: string) => {
    await input.fill('')
    await results.first().waitFor({ state: 'detached' })
    await input.fill(term)
    await results.first().waitFor()
  }
  for (const [term, guide] of Object.entries(searches)) {
    await search(term)
    const firstThree = await Promise.all((await results.all()).slice(0, 3).map((link) => link.getAttribute('href')))
    t.match(firstThree.join(' '), `/docs/guides/${guide}`, `a search for ${term}`)
  }
  for (const [term, headings] of Object.entries(firstResults)) {
    await search(term)
    t.match(await results.first().getAttribute('aria-label'), headings, `the first result for ${term}`)
    t.notMatch(await results.first().getAttribute('href'), /troubleshooting|state-machines|reference/)
  }
  t.equal(await page.locator('.VPSidebar h2', { hasText: /^Reference$/ }).count(), 1, 'the sidebar has the heading Reference')

  const lost = await browser.newPage()
  t.equal((await lost.goto(`${url}docs/gone/distributed-locks.html`))?.status(), 404)
  await lost.getByRole('button', { name: 'Search the manual' }).click()
  await lost.locator('a.result').first().click()
  await t.resolves(lost.locator('h1', { hasText: /locks/i }).waitFor(), 'a wrong address leads to its page through the search')
  await lost.close()

  for (const [name, count] of Object.entries(diagrams)) {
    await page.goto(`${url}docs/${name}.html`)
    const drawn = page.locator('figure.diagram > svg')
    await drawn.nth(count - 1).waitFor()
    t.equal(await drawn.count(), count, `the diagrams of ${name}`)
  }

  await page.goto(`${url}docs/guides/course.html`)
  t.equal(await page.locator('a[href*=":7238"]').count(), 0, 'no link needs `skein lab`')
  await page.getByRole('link', { name: 'Lesson 10' }).click()
  await page.waitForURL(`${url}raft-lab.html#**`)
  t.equal(await page.getByLabel('Lesson').inputValue(), '10', "a lecture's link opens its lesson in the site's lab")

  await page.setViewportSize({ width: 375, height: 667 })
  await page.goto(`${url}docs/guides/course.html`)
  const sentence = await page.getByRole('cell', { name: 'Any two majorities share a server' }).boundingBox()
  t.ok(sentence !== null && sentence.width > 250, "on a phone, a table's sentence has the width of the page")
  for (const name of ['', 'docs/', 'docs/guides/course.html', 'docs/reference/cli.html', 'docs/reference/api/peer.html']) {
    await page.goto(url + name)
    t.equal(await page.evaluate('document.documentElement.scrollWidth'), 375, `/${name} fits a phone`)
  }
  await page.setViewportSize({ width: 1280, height: 860 })

  await page.getByRole('banner').getByRole('link', { name: 'Raft lab' }).click()
  await page.waitForURL('**/raft-lab.html')
  t.match(await page.title(), /Raft lab/)
  t.same(problems, [], 'no error, and no request to another host')
})
