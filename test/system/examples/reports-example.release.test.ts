/**
 * Tests examples/reports, an app with a cache, per-user job schedules and a progress bar. Three instances run as processes,
 * Chromium opens a page on each, and then the leader is killed.
 */
import type { Page } from 'playwright-core'
import t from 'tap'
import { makeFoundingToken } from '../../../lib/index.js'
import { start } from '../../repo/examples/start.js'
import { launchBrowser, noBrowser, openPage } from '../../support/browser.js'
import { eventually, freshDir } from '../../support/cluster.js'
import { freePorts } from '../../support/ports.js'

const timeout = 240_000
t.setTimeout(timeout)

const textOf = async (page: Page, selector: string) => (await page.textContent(selector)) ?? ''
const percentOf = async (page: Page) => Number(await page.getAttribute('progress', 'value'))
const isMoving = async (page: Page) => (await percentOf(page)) > 0 && (await percentOf(page)) < 80

t.test(
  'the schedule, the progress bar and the cache still work after the leader is killed',
  { skip: noBrowser, timeout },
  async (t) => {
    const [dir, ports] = [freshDir(t), await freePorts(6)]
    const addresses = ports.slice(3).map((port) => `127.0.0.1:${port}`)
    const SKEIN_JOIN = `skein://${makeFoundingToken()}@${addresses.join(',')}`
    const apps = addresses.map((SKEIN_LISTEN, at) =>
      start(t, 'reports/server.mjs', dir, { NAME: `app${at}`, PORT: String(ports[at]), SKEIN_LISTEN, SKEIN_JOIN }),
    )
    const urls = ports.slice(0, 3).map((port) => `http://127.0.0.1:${port}`)
    const leader = await eventually('all instances name one leader', async () => {
      const responses = await Promise.all(urls.map(async (url) => (await fetch(`${url}/report?user=nobody`)).json()))
      const [name, ...others] = new Set(responses.map((response) => (response as { leader?: string }).leader))
      return others.length === 0 ? name : undefined
    })
    const leaderIndex = Number(leader.slice('app'.length))
    const browser = await launchBrowser()
    t.teardown(() => browser.close())
    const opened = await Promise.all(urls.map((url) => openPage(browser, `${url}/?user=ada`)))
    const creator = opened[leaderIndex]?.page as Page
    const survivors = opened.filter((_, each) => each !== leaderIndex)
    const pages = survivors.map(({ page }) => page)
    const onBoth = (what: string, holds: (page: Page) => Promise<boolean>) =>
      eventually(what, async () => (await Promise.all(pages.map(holds))).every(Boolean))
    const save = async (cron: string, response: RegExp) => {
      await creator.fill('input', cron)
      await creator.click('text=Save')
      await eventually(`the answer to ${cron}`, async () => response.test(await textOf(creator, 'output')))
    }

    await save('<b>every day</b>', /cron/)
    t.equal(await creator.locator('output b').count(), 0, 'an invalid schedule is rejected, and shown as text')
    await save('*/6 * * * * *', /next report begins/)
    await onBoth('the first report', async (page) => (await textOf(page, '#report')).startsWith('Report ada@'))
    await onBoth('the bar moves', isMoving)
    const before = await textOf(pages[0] as Page, '#report')

    const killedMs = Date.now()
    await apps[leaderIndex]?.end('SIGKILL')
    const dueMsOf = async (page: Page) => Number(/@(\d+)/.exec(await textOf(page, '#report'))?.[1])
    await onBoth('the interrupted report finishes', async (page) => (await textOf(page, '#report')) !== before)
    await onBoth("the schedule has outlived its creator's process", async (page) => (await dueMsOf(page)) > killedMs)
    await onBoth('the bar moves again', isMoving)

    await pages[0]?.click('text=Remove')
    await onBoth('the last report finishes', async (page) => (await percentOf(page)) === 100)
    await eventually('both instances read one cached entry', async () => {
      for (const page of pages) await page.reload()
      await onBoth('the pages have loaded', async (page) => (await textOf(page, '#reader')) !== '')
      const [first, second] = await Promise.all(
        pages.map(async (page) => [await textOf(page, '#report'), await textOf(page, '#reader')].join()),
      )
      return first === second
    })
    t.not(await textOf(pages[0] as Page, '#leader'), leader)
    // `problems` holds a page's console errors and its requests to other origins.
    t.strictSame(
      survivors.flatMap(({ problems }) => problems),
      [],
    )
  },
)
