/**
 * A browser test of the dashboard's log page, which test files run with different numbers of lines. `problems` collects console
 * errors and requests to other origins.
 */
import { readFile } from 'node:fs/promises'
import t, { type Test } from 'tap'
import { createPeer, processDriver } from '../../../../lib/index.js'
import { launchBrowser, noBrowser, openPage } from '../../../support/browser.js'
import { eventually } from '../../../support/cluster.js'

const markup = '<img src=x onerror=alert(1)>'
/**
 * Each replica of `web` prints numbered rows, with a two-line stack trace after row 200. `odd` prints four lines: control codes
 * with HTML, a million characters, JSON, and one without a newline.
 */
const scriptsOf = (linesPerReplica: number) => ({
  web: String.raw`seq -f "row-$SKEIN_SLOT-%g." 200; printf 'Error: refused %s\n    at pay\n' $SKEIN_SLOT; seq -f "row-$SKEIN_SLOT-%g." 201 ${linesPerReplica - 2}`,
  odd: String.raw`printf '\033[2K\377${markup}\n%01000000dneedle\n{"level":50,"msg":"late","order":7}\nno end' 0`,
})

/** @param count The lines of five replicas together. */
export function testLogPage(count: number): void {
  void t.test(`the log page with ${count} lines`, { skip: noBrowser }, (t) => runLogPageTests(t, count))
}

async function runLogPageTests(t: Test, count: number): Promise<void> {
  const scripts = scriptsOf(count / 5)
  const peer = await createPeer({ name: 'm1', dashboard: {}, drivers: [processDriver()] })
  const browser = await launchBrowser()
  t.teardown(() => browser.close().finally(() => peer.stop()))
  const create = (name: string, script: string, replicas = 1) =>
    peer.services.create({ name, mode: { replicas }, task: { command: ['sh', '-c', script] } })
  const written = (name: string, grep: string, count: number) =>
    eventually(`the lines of ${name}`, async () => {
      let found = 0
      for await (const { notice } of peer.services.logs(name, { grep })) if (!notice) found++
      return found === count
    })
  await create('web', `${scripts.web}; exec sleep 600`, 5)
  await create('odd', `${scripts.odd}; exec sleep 600`)
  await create('broken', 'echo no database >&2; exit 1')
  await written('web', `-${count / 5 - 2}.`, 5)
  await written('odd', 'no end', 1)
  const { page, problems } = await openPage(browser, String(peer.dashboard?.link({ operate: true })))
  page.setDefaultTimeout(120_000)
  await page.locator('main').waitFor()
  const go = (address: string) => page.goto(`${peer.dashboard?.url}#/${address}`)
  const log = page.getByRole('log')

  await t.test('the page renders 500 lines, finds one with its stack trace and context, and downloads all', async (t) => {
    await go('logs/web')
    await log.locator('.line').nth(499).waitFor()
    t.equal(await log.locator('.line').count(), 500)
    const [download] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name: 'Download' }).click()])
    const lines = (await readFile(await download.path(), 'utf8')).trimEnd().split('\n')
    t.same([lines.length, new Set(lines).size], [count, count])
    await page.getByLabel('Search the logs').fill('REFUSED 3')
    await page.waitForURL(/grep=REFUSED/)
    await page.reload()
    await log.getByText('refused 3').waitFor()
    t.equal(await log.locator('mark').textContent(), 'refused 3')
    await page.getByLabel('Task').selectOption('3')
    await page.waitForURL(/task=3/)
    await log.locator('a[href*="task=3"]').first().click()
    for (const text of ['row-3-200.', 'at pay', 'row-3-201.']) await log.getByText(text).waitFor()
    const top = (await log.locator('[aria-current]', { hasText: 'refused 3' }).boundingBox())?.y ?? 0
    t.ok(top > 150 && top < 700, 'the line is on the screen')
  })

  await t.test('unusual lines are shown as text, and clicking a field of a JSON line searches for it', async (t) => {
    await go('logs/odd')
    await log.getByText(`\ufffd${markup}`, { exact: true }).waitFor()
    await log.getByRole('button', { name: 'Show all 1,000,006 characters' }).waitFor()
    await log.getByText('no end').waitFor()
    t.match(await log.locator('.text').allTextContents(), { length: 4, 2: /^error late order=7/, 3: /^no end/ })
    await log.getByText('order=7').click()
    await page.getByText('1 line in all.').waitFor()
    await go('logs/odd?grep=needle&since=yesterday')
    await page.getByText('“since” in the address is ignored').waitFor()
    await log.locator('mark', { hasText: 'needle' }).waitFor()
  })

  await t.test('a crash shows its last lines, and leads to its log', async (t) => {
    await go('')
    await page.locator('main .problem summary', { hasText: 'broken' }).press('Enter')
    await page.locator('.last-lines', { hasText: 'no database' }).waitFor()
    await page.getByRole('link', { name: 'Logs of broken.1' }).press('Enter')
    await log.getByText('no database').waitFor()
    t.match(page.url(), /#\/logs\/broken\?task=1\.\d+$/)
  })

  await t.test('a submitted change cannot be cancelled, and its outcome is shown after its dialog closes', async (t) => {
    const stall = Promise.withResolvers<void>()
    await page.route('**/api/action', (route) => stall.promise.then(() => route.continue()))
    await go('services/odd')
    await page.getByRole('region', { name: 'Spec' }).getByText('task.command').waitFor()
    await page.getByRole('button', { name: 'Scale odd' }).press('Enter')
    await page.getByLabel('Replicas').press('Enter')
    await page.getByRole('button', { name: 'Close' }).waitFor()
    t.equal(await page.getByRole('button', { name: 'Cancel' }).count(), 0)
    await page.keyboard.press('Escape')
    await page.getByText('Scale odd: already sent').waitFor()
    stall.resolve()
    await page.getByText('Scale odd: the cluster has accepted it.').waitFor()
  })
  t.same(problems, [])
}
