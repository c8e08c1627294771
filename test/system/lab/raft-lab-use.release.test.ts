/**
 * Uses the Raft lab in Chromium as a student would: with the browser's history, the keys, drags and small screens. The URL
 * fragment holds the run: `script` lists actions as `time:action:arguments`, and `at` is the simulated time in ms.
 */
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { BrowserContextOptions, Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { lessons } from '../../../lib/lab/raft-lab/lessons.js'
import { formatScript, parseLink } from '../../../lib/lab/raft-lab/link.js'
import { launchBrowser, noBrowser, openPage } from '../../support/browser.js'
import { accessibilityViolations, sidewaysOverflows } from '../../support/page-checks.js'

t.setTimeout(600_000)
const cli = fileURLToPath(new URL('../../../npm/cli.js', import.meta.url))
const desktop = { viewport: { width: 1280, height: 720 } }
const phone = { viewport: { width: 390, height: 720 }, hasTouch: true, isMobile: true }
const slow = { timeout: 120_000 }

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).first()
const slider = (page: Page) => page.getByLabel('Time', { exact: true })
const linkOf = async (page: Page) => parseLink(await page.evaluate<string>('location.hash'))
const scriptOf = async (page: Page) => formatScript((await linkOf(page)).script)
const focused = (page: Page) => page.evaluate<string>('document.activeElement.textContent')

/** The parts that are not wholly on the screen, or that something covers. */
function hidden(page: Page, ...parts: string[]): Promise<string[]> {
  return page.evaluate<string[]>(`${JSON.stringify(parts)}.filter((part) => {
    const element = document.querySelector(part)
    const { left, width, top, bottom } = element.getBoundingClientRect()
    return ![top + 2, bottom - 2].every((y) => element.contains(document.elementFromPoint(left + width / 2, y)))
  })`)
}

async function centreOf(page: Page, server: number): Promise<{ x: number; y: number }> {
  const { x, y, width, height } = (await page
    .locator('.halo')
    .nth(server - 1)
    .boundingBox())!
  return { x: x + width / 2, y: y + height / 2 }
}

/** Gives the points of a stroke that separates S1 and S2 from the other three servers. It is within the ring from 0 to 1. */
async function strokeOf(page: Page) {
  const [s1, s2, s3, s5] = await Promise.all([centreOf(page, 1), centreOf(page, 2), centreOf(page, 3), centreOf(page, 5)])
  const along = (part: number) => ({
    x: ((s1.x + s5.x) * (1 - part) + (s2.x + s3.x) * part) / 2,
    y: ((s1.y + s5.y) * (1 - part) + (s2.y + s3.y) * part) / 2,
  })
  return along
}

t.test('the lab in use', { skip: noBrowser, timeout: 600_000 }, async (t) => {
  const cwd = t.testdir({ 'c.yaml': 'lessons:\n  - { id: own, title: T, story: S, link: "#lesson=4&off=up-to-date" }\n' })
  const skeinLab = (...args: string[]) => promisify(execFile)(process.execPath, [cli, 'lab', ...args], { cwd })
  const url = (await skeinLab('--course', 'c.yaml', '--out', 'lab.html')).stdout.trim()
  const browser = await launchBrowser()
  t.teardown(() => browser.close())
  const visit = async (t: Test, fragment: string, options: BrowserContextOptions = desktop) => {
    const { page, problems } = await openPage(browser, url + fragment, options)
    t.teardown(async () => {
      await page.close()
      if (problems.length > 0) throw new Error(problems.join('\n'))
    })
    return page
  }

  await t.test('Back returns to the original run after a rewind, with or without later actions', slow, async (t) => {
    const page = await visit(t, '#lesson=0')
    await page.getByLabel('Speed').selectOption('4')
    await button(page, 'Play').click()
    await page.waitForURL(new RegExp(`at=${lessons[0]!.endMs}&`))
    await button(page, 'Step back').click()
    const original = await page.textContent('body')
    await button(page, 'Crash leader').click()
    t.match(await page.getByRole('alert').textContent(), 'Back button returns')
    await page.keyboard.press('h')
    const fork = await scriptOf(page)
    await page.goBack()
    t.equal(await page.textContent('body'), original)
    await page.goForward()
    t.equal(await scriptOf(page), fork)
    for (const key of ['ArrowRight', 'ArrowRight', 'p', 'ArrowRight', 'ArrowRight', 'ArrowLeft']) await page.keyboard.press(key)
    const own = await linkOf(page)
    await page.keyboard.press('h')
    await page.goBack()
    t.same(await linkOf(page), own, "a run of the user's own")
  })

  await t.test('the first action leaves the opened link in the history', slow, async (t) => {
    const page = await visit(t, '#script=0:timeout:1&at=500')
    await page.keyboard.press('k')
    await page.goBack()
    t.equal(await page.textContent('output'), 'S1 leads term 1')
  })

  await t.test('reload and Back keep the moment, the selections, the scroll position and the slide', slow, async (t) => {
    const page = await visit(t, '#lesson=3&at=920', { ...desktop, reducedMotion: 'reduce' })
    await page.getByLabel('Speed').selectOption('0.5')
    await page.keyboard.press('4')
    await page.locator('.messages button').first().click()
    const placeOf = () =>
      page.evaluate(`[document.body.textContent, ...[...document.querySelectorAll('select')].map((each) => each.value)]`)
    const [place, scrollY] = [await placeOf(), await page.evaluate<number>('scrollY')]
    t.ok(scrollY > 0)
    await page.reload()
    await page.waitForFunction(`scrollY === ${scrollY}`)
    t.same(await placeOf(), place, 'reload')
    await page.keyboard.press('m')
    await page.goBack()
    await page.waitForFunction(`scrollY === ${scrollY}`)
    t.same(await placeOf(), place, 'Back')
    await page.goForward()
    while (!(await page.textContent('output'))!.startsWith('Question')) await page.keyboard.press('Space')
    await page.reload()
    t.equal(await page.textContent('output'), `Question. ${lessons[3]!.question}`)
  })

  await t.test('a reload while playing keeps the progress', slow, async (t) => {
    const page = await visit(t, '#seed=1')
    await page.keyboard.press('Space')
    await page.waitForURL(/at=/)
    await page.reload()
    t.not(await page.getByRole('timer').textContent(), '0.00 s')
  })

  await t.test('homework that cuts and restores a partition by dragging passes, among other text', slow, async (t) => {
    const page = await visit(t, '#challenge=overwrite-a-write')
    const drag = async () => {
      const along = await strokeOf(page)
      await page.mouse.move(along(-0.1).x, along(-0.1).y)
      await page.mouse.down()
      await page.mouse.move(along(1.1).x, along(1.1).y)
      await page.mouse.up()
    }
    await drag()
    await page.keyboard.press('p')
    await slider(page).fill('500')
    await page.keyboard.press('3')
    await button(page, 'Time out').click()
    await slider(page).fill('900')
    await drag()
    await slider(page).press('End')
    t.match(await page.textContent('.verdict'), /^Solved .* with 4 of 7 actions/)
    const homework = `Task: ${url}#challenge=overwrite-a-write\nMine: **${await page.evaluate<string>('location.href')}**!`
    t.match((await skeinLab('check', homework)).stdout, 'solved (overwrite-a-write): Solved')
    await button(page, 'Present').click()
    t.equal(await page.textContent('.verdict'), 'Solved')
  })

  await t.test('--out leaves the course intact, whose short link plays its run', slow, async (t) => {
    await t.rejects(skeinLab('--course', 'c.yaml', '--out', 'c.yaml'), { code: 2 })
    t.match(readFileSync(join(cwd, 'c.yaml'), 'utf8'), /^lessons:/)
    const page = await visit(t, '#lesson=own')
    await slider(page).press('End')
    t.match(await page.textContent('output'), 'Leader Completeness is broken')
  })

  await t.test('after a foul, stepping back and forking gives a fresh attempt', slow, async (t) => {
    const page = await visit(t, '#challenge=two-leaders')
    for (const key of 'hhh') await page.keyboard.press(key)
    t.match(await page.textContent('.verdict'), 'Step back and fork')
    await button(page, 'Step back').click()
    await button(page, 'Fork').click()
    t.match(await page.textContent('.verdict'), /^0 of 2 actions/)
    await button(page, 'Step back').click()
    await button(page, 'Isolate').click()
    t.match(await page.textContent('.verdict'), /^1 of 2 actions/, 'so does an action during the opening')
  })

  await t.test('the notice about a copied link goes when the moment changes', slow, async (t) => {
    const page = await visit(t, '#lesson=1')
    for (const move of [() => slider(page).fill('600'), ...['ArrowLeft', 'Space'].map((key) => () => page.keyboard.press(key))]) {
      await button(page, 'Copy link').click()
      await page.getByRole('alert').waitFor()
      await move()
      t.equal(await page.getByRole('alert').count(), 0)
    }
  })

  await t.test('Space and the arrows work whichever control has the focus', slow, async (t) => {
    const page = await visit(t, '#lesson=1')
    const script = formatScript(parseLink(lessons[1]!.link).script)
    await page.getByLabel('Speed').selectOption('0.02')
    const controls = ['[aria-label=Lesson]', '.cluster-actions button', '[type=checkbox]', '[type=range]', 'summary', '.scroll']
    for (const control of controls) {
      await page.locator(control).first().focus()
      const times = [(await linkOf(page)).atMs]
      for (const key of ['ArrowRight', 'ArrowLeft', 'ArrowRight']) {
        await page.keyboard.press(key)
        times.push((await linkOf(page)).atMs)
      }
      t.ok(times[1]! > times[0]! && times[2]! < times[1]! && times[3] === times[1], `${control}: ${times.join()}`)
      for (const label of ['Pause', 'Play']) {
        await page.keyboard.press('Space')
        t.equal(await page.textContent('.primary'), label, control)
      }
      const { lesson, off } = await linkOf(page)
      t.same([lesson, off, await scriptOf(page)], ['1', [], script], `${control} is not operated`)
    }
    await page.getByLabel('Pre-vote').press('Enter')
    t.ok(await page.getByLabel('Pre-vote').isChecked(), 'Enter operates a checkbox')
  })

  await t.test('the focus is kept after Present, Esc and Drop', slow, async (t) => {
    const page = await visit(t, '#script=0:timeout:1&at=30')
    await button(page, 'Present').press('Enter')
    t.equal(await focused(page), 'Next')
    await page.keyboard.press('Escape')
    t.equal(await focused(page), 'Play')
    await page.locator('.messages button').first().press('Enter')
    await page.keyboard.press('Enter')
    t.match(await scriptOf(page), 'drop')
    t.equal(await focused(page), 'Play')
  })

  for (const [name, screen] of Object.entries({ desktop, phone })) {
    await t.test(`on a ${name}, playing lesson 0 shows its captions beside the ring and the logs`, slow, async (t) => {
      const page = await visit(t, '#lesson=0', screen)
      // A click by Playwright would first scroll the phone's sticky bar out of the page's scroll padding.
      await page.keyboard.press('Space')
      await page.getByLabel('Caption').getByText(lessons[0]!.moments[0]![1]).waitFor()
      await page.keyboard.press('Space')
      t.same(await hidden(page, '.narration', '#ring', '.logs table'), [])
      t.same([await sidewaysOverflows(page), await accessibilityViolations(page)], [[], []])
    })

    await t.test(`on a ${name}, a message and the answer to a write are on the screen`, slow, async (t) => {
      for (const fragment of ['#script=0:timeout:1&at=420', '#lesson=3&at=500', '#challenge=overwrite-a-write']) {
        const page = await visit(t, fragment, screen)
        await button(page, 'Write').click()
        t.same(await hidden(page, '.client'), [], fragment)
        await page.locator('.disc').first().click()
        t.same(await hidden(page, '.opened'), [], fragment)
        await button(page, 'Close').click()
        t.equal(await page.locator('.opened').count(), 0)
      }
    })

    await t.test(`on a ${name}, the votes of lesson 2 stay clear of the legend`, slow, async (t) => {
      for (const mode of ['', '&present=1']) {
        const page = await visit(t, `#lesson=2&off=random-timeouts&at=430${mode}`, screen)
        const lowest = await page.evaluate<number>(
          `Math.max(...[...document.querySelectorAll('.ballot')].map((dot) => dot.getBoundingClientRect().bottom))`,
        )
        t.ok(lowest > 0 && lowest <= (await page.locator('.legend').boundingBox())!.y, mode)
      }
    })
  }

  await t.test('on a phone, a steep drag cuts lines and does not scroll', slow, async (t) => {
    const page = await visit(t, '#servers=3', phone)
    const [top, low] = [await centreOf(page, 1), await centreOf(page, 2)]
    const touch = await page.context().newCDPSession(page)
    const ys = [low.y + 30, low.y, low.y - 30, top.y, top.y - 10]
    for (const [at, y] of ys.entries())
      await touch.send('Input.dispatchTouchEvent', {
        type: at === 0 ? 'touchStart' : 'touchMove',
        touchPoints: [{ x: (top.x + low.x) / 2, y }],
      })
    await touch.send('Input.dispatchTouchEvent', { type: 'touchEnd', touchPoints: [] })
    await page.waitForURL(/split:/)
    t.equal(await page.evaluate('scrollY'), 0)
  })
})
