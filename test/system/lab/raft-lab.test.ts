/**
 * Tests the Raft lab in Chromium. It is the interactive Raft simulator that `skein lab --out` writes as one HTML file. The URL
 * fragment holds its state: `script` lists actions as `time:action:arguments`, and `at` is the simulated time in ms. A lamp shows
 * whether one of Raft's safety properties holds.
 */
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'
import { checkLink } from '../../../lib/lab/raft-lab/check-link.js'
import { lessons } from '../../../lib/lab/raft-lab/lessons.js'
import { launchBrowser, noBrowser, openPage } from '../../support/browser.js'
import { accessibilityViolations, pressByKeyboard, sidewaysOverflows } from '../../support/page-checks.js'

t.setTimeout(240_000)
const published = fileURLToPath(new URL('../../../npm/', import.meta.url))
const command = [join(published, 'cli.js'), 'lab']
const skeinLab = (...args: string[]) => promisify(execFile)(process.execPath, [...command, ...args])
/** Server 1's election timer fires at 0 ms, so it leads at 500 ms. */
const elected = '#script=0:timeout:1&at=500'
const longTimeout = { timeout: 90_000 }

/** Presses Next until the lesson ends. Returns what overflowed on the way. */
const walkThroughSlides = `new Promise((loaded) => setTimeout(loaded)).then(() => {
  const overflows = []
  for (let slide = 0; slide < 40; slide++) {
    for (const box of document.querySelectorAll('html, .presenting, .panel, .scroll, .entry'))
      if (box.scrollHeight > box.clientHeight + 1 || box.scrollWidth > box.clientWidth + 1) overflows.push(box.className + location.hash)
    const next = document.querySelector('.presenting .primary')
    if (next.ariaDisabled === 'true') return overflows
    next.click()
  }
  return ['the lesson does not end']
})`

t.test('the lab, opened from a disk', { skip: noBrowser, timeout: 180_000 }, async (t) => {
  const dir = mkdtempSync(join(tmpdir(), 'skein-lab-'))
  t.teardown(() => rmSync(dir, { recursive: true }))
  const url = (await skeinLab('--out', join(dir, 'lab.html'))).stdout.trim()
  const browser = await launchBrowser()
  t.teardown(() => browser.close())
  const { page, problems } = await openPage(browser, url)
  const visit = async (fragment: string) => {
    await page.goto('about:blank')
    await page.goto(url + fragment)
  }

  await t.test('replaces a crashed leader within 5 s, and shows the same text for the same link', longTimeout, async (t) => {
    await visit(elected)
    // The shortcut that crashes a server, here the leader.
    await page.keyboard.press('k')
    t.equal(await page.textContent('output'), 'No leader')
    await page.getByLabel('Speed').selectOption('1')
    await page.keyboard.press('Space')
    const annotation = await page.locator('.notes li', { hasText: /S[2-5] leads/ }).textContent()
    // The note begins with its time in seconds. The crash was at 0.5 s.
    t.ok(Number.parseFloat(annotation!) <= 5.5)
    await page.keyboard.press('Space')
    const text = await page.textContent('body')
    await page.reload()
    t.equal(await page.textContent('body'), text)
  })

  await t.test('works by keyboard', longTimeout, async (t) => {
    await visit('#servers=3&script=0:timeout:1')
    for (const label of ['Step', 'Slow disk', 'S3: open', 'RequestVote S1 → S3', 'Delay', 'Double'])
      await pressByKeyboard(page, label)
    t.match(await page.evaluate('location.hash'), /slow:1,\d+:block:1:3,\d+:delay:2,\d+:double:2/)
    // Step back, and fork: `f` discards the actions after the current time.
    await page.keyboard.press('ArrowLeft')
    await page.keyboard.press('f')
    t.notMatch(await page.evaluate('location.hash'), 'slow')
    await page.goBack()
    t.match(await page.evaluate('location.hash'), 'slow', 'Back undoes the fork')
  })

  await t.test('cuts links between servers by dragging, and opens a message by a click', longTimeout, async (t) => {
    await visit('#servers=3&script=0:timeout:1&at=30')
    const [top, right] = await Promise.all([0, 1].map((at) => page.locator('.name').nth(at).boundingBox()))
    const drag = async (x: number, y: number, toX: number, toY: number) => {
      await page.mouse.move(x, y)
      await page.mouse.down()
      await page.mouse.move(toX, toY)
      await page.mouse.up()
    }
    await drag(top!.x, top!.y, right!.x, right!.y)
    await drag(top!.x, right!.y - 30, top!.x, right!.y + 50)
    await page.locator('.disc').first().click()
    await page.getByRole('button', { name: 'Drop' }).click()
    t.match(await page.evaluate('location.hash'), '30:block:1:2,30:cut:2:3,30:drop:1')
    t.match(await page.textContent('.notes'), 'RequestVote S1 → S2 (message 1) is dropped.')
    const middle = (top!.y + right!.y) / 2
    await drag(top!.x - 200, middle, top!.x + 200, middle)
    t.match(await page.evaluate('location.hash'), '30:drop:1,30:split:2:3&', 'a stroke through the ring is one action')
  })

  await t.test('plays a lesson to its end', longTimeout, async (t) => {
    await page.getByLabel('Lesson').selectOption('5')
    await page.getByLabel('Speed').selectOption('4')
    await page.getByRole('button', { name: 'Play' }).click()
    await page.waitForURL(new RegExp(`at=${lessons[5]!.endMs}`))
    t.equal(await page.getByRole('img', { name: 'broken' }).count(), 3)
  })

  await t.test(
    'turning off a Raft rule shows the broken safety property, and the headline gives the reason',
    longTimeout,
    async (t) => {
      await visit('#lesson=4')
      await page.getByLabel('Up-to-date check').uncheck()
      await page.getByLabel('Time', { exact: true }).press('End')
      t.match(await page.textContent('output'), /^Leader Completeness is broken.*although its own log is longer/)
      t.same(await page.locator('.lamps .bad strong').allTextContents(), ['Leader Completeness'])
    },
  )

  await t.test('a challenge is solved with buttons, and its link passes the check', longTimeout, async (t) => {
    await page.getByLabel('Challenge').selectOption('two-leaders')
    await page.getByRole('button', { name: 'Isolate' }).click()
    await page.keyboard.press('2')
    await page.getByRole('button', { name: 'Time out' }).click()
    t.match(await page.textContent('.verdict'), '2 of 2 actions used')
    await page.getByLabel('Time', { exact: true }).press('End')
    t.match(await page.textContent('.verdict'), 'Solved')
    t.equal(checkLink(String(await page.evaluate('location.href'))).outcome, 'solved')
  })

  await t.test('presents each lesson at 1280 × 720, and waits at each key moment', longTimeout, async (t) => {
    await page.setViewportSize({ width: 1280, height: 720 })
    await visit('#lesson=11&present=1')
    await page.keyboard.press('PageDown')
    await page.waitForURL(/at=130&/)
    t.match(await page.textContent('output'), 'time out together')
    await page.emulateMedia({ reducedMotion: 'reduce' })
    for (const { link } of lessons.flatMap((lesson) => (lesson.contrast ? [lesson, lesson.contrast] : [lesson]))) {
      await page.goto(`${url}${link}&present=1`)
      t.same(await page.evaluate(walkThroughSlides), [], link)
      const lesson = lessons.find((each) => each.link === link)
      if (lesson)
        t.match(
          await page.evaluate('location.hash'),
          `at=${lesson.askedAtMs}&`,
          'the last slide shows the moment that the question is about',
        )
    }
    t.match(await page.textContent('output'), /^Election Safety is broken.*already voted for S1/)
    await page.keyboard.press('ArrowLeft')
    t.equal(await page.locator('.lamps .bad').count(), 0)
    await page.keyboard.press('Escape')
    t.notMatch(await page.evaluate('location.hash'), 'present')
    await page.emulateMedia({ reducedMotion: 'no-preference' })
  })

  await t.test("shows a teacher's text as text", longTimeout, async (t) => {
    const text = '</script><img src=x onerror=alert(1)> <!-- $& '.repeat(8).trim()
    const link = '#servers=9&script=0:timeout:1,400:split:1,400:propose:1,400:read:1,400:read:1,400:propose:1'
    const lesson = { id: 'own', title: '<b>Ours</b>', story: text, question: text, answer: text, link }
    writeFileSync(join(dir, 'course.yaml'), JSON.stringify({ lessons: [lesson] }))
    const own = (await skeinLab('--course', join(dir, 'course.yaml'), '--out', join(dir, 'own.html'))).stdout.trim()
    await page.emulateMedia({ reducedMotion: 'reduce' })
    await page.goto(`${own}#lesson=own&present=1`)
    t.equal(await page.textContent('output'), text)
    t.equal(await page.locator('img, b').count(), 0)
    t.same(await page.evaluate(walkThroughSlides), [])
    await page.emulateMedia({ reducedMotion: 'no-preference' })
  })

  await t.test('shows a bad link as text', longTimeout, async (t) => {
    await visit('#script=<img src=x>')
    t.match(await page.getByRole('alert').textContent(), '<img src=x>')
  })

  await t.test('shows all servers on the first screen of a phone, and a caption that can be read', longTimeout, async (t) => {
    await page.setViewportSize({ width: 375, height: 667 })
    for (const fragment of ['', '#lesson=10', '#challenge=figure-8', '#lesson=10&present=1']) {
      await visit(fragment)
      const ring = await page.locator('#ring svg').boundingBox()
      t.ok(ring !== null && ring.width > 300 && ring.y + ring.height <= 667, `${fragment} ${JSON.stringify(ring)}`)
    }
    t.ok(Number(await page.evaluate('parseFloat(getComputedStyle(document.querySelector("output")).fontSize)')) >= 14)
  })

  await t.test('a phone shows a challenge’s task, the ring and the server’s buttons together', longTimeout, async (t) => {
    await page.setViewportSize({ width: 390, height: 844 })
    await visit('#challenge=figure-8')
    const parts = ['.challenge', '#ring', '.server-actions', '.time']
    const boxes = await Promise.all(parts.map((part) => page.locator(part).boundingBox()))
    const edges = [0, ...boxes.flatMap((box) => [box!.y, box!.y + box!.height]), 844].map(Math.round)
    t.same(
      edges,
      edges.toSorted((a, b) => a - b),
    )
    t.same([await sidewaysOverflows(page), await accessibilityViolations(page)], [[], []])
  })

  await t.test('names both leaders, calls a write a write, and explains the discs', longTimeout, async (t) => {
    await visit(lessons[3]!.link.replace(/&at=\d+/, '&at=1050'))
    t.equal(await page.textContent('output'), 'S3 leads term 2, and S1 leads term 1')
    t.notMatch(await page.textContent('body'), /propose/i)
    t.match(await page.getByRole('list', { name: 'Legend of messages' }).textContent(), /A AppendEntries/)
    await visit(`${lessons[3]!.link.replace(/&at=\d+/, '&at=920')}&present=1`)
    t.match(await page.locator('.legend').allTextContents(), [/^A AppendEntries Heartbeat Heartbeat reply$/], 'on a slide')
  })

  await t.test('fits 320 px, follows the colour scheme, and stands still for reduced motion', longTimeout, async (t) => {
    await page.setViewportSize({ width: 320, height: 640 })
    await visit(`${elected}&servers=9&lesson=10`)
    t.equal(await page.evaluate('document.documentElement.scrollWidth'), 320)
    const background = () => page.evaluate('getComputedStyle(document.body).backgroundColor')
    const light = await background()
    await page.emulateMedia({ colorScheme: 'dark', reducedMotion: 'reduce' })
    t.not(await background(), light)
    await visit('')
    t.equal(await page.textContent('.primary'), 'Play')
  })

  t.same(problems, [], 'no error in the console and no request to another place')
})
