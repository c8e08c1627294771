/** Opens each page of the dashboard, the Raft lab and the manual's site in Firefox. The site's generator comes from the npm registry. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'
import { root } from '../../../support/documents.js'
import { downloadEnv } from '../../../support/download-env.js'
import { launchFirefox, noFirefox } from '../../../support/firefox.js'
import { cliFile } from '../../../support/lab-peer.js'
import { sidewaysOverflows } from '../../../support/page-checks.js'
import { DashboardScenes } from './dashboard-scenes.js'

t.setTimeout(900_000)
t.test('in Firefox', { skip: noFirefox, timeout: 900_000 }, async (t) => {
  const page = await launchFirefox()
  t.teardown(() => page.close())
  const shows = (text: string) => page.until(`document.body.textContent.includes(${JSON.stringify(text)})`)
  const has = (selector: string) => page.until(`document.querySelector(${JSON.stringify(selector)})`)
  const saveScreenshot = async (name: string): Promise<void> => {
    if (process.env.SCREENSHOTS) await writeFile(`${process.env.SCREENSHOTS}/firefox-${name}.png`, await page.screenshot())
  }

  await t.test('each page of the dashboard opens, fits a phone, and keeps its place', { timeout: 300_000 }, async (t) => {
    const scenes = new DashboardScenes()
    t.teardown(() => scenes.stop())
    await scenes.empty()
    await scenes.healthy()
    await scenes.deadJob()
    const { manager } = scenes
    const shell = { name: 'shell', task: { command: ['sleep', '600'] }, update: { monitorMs: 1 } }
    await manager.services.create(shell, { wait: true })
    const { url, link } = manager.dashboard!
    await page.resize(390, 720)
    await page.open(link({ operate: true }))
    await has('main')
    for (const [address, text] of [
      ['', 'Queue mail has 1 dead job'],
      ['services/shop_web', 'task.command'],
      ['stacks/shop', 'Release 1'],
      ['logs/shop_web', '1 line in all'],
      ['stack-logs/shop', '5 lines in all'],
      ['nodes', 'shop_web.1'],
      ['nodes/m1', 'Address'],
      ['queues', 'no worker'],
      ['queues/default/mail', '550 no such mailbox'],
      ['events', 'was created'],
      [`terminal/${(await manager.tasks.get('shell.1')).id}`, 'New session'],
      ['nowhere', 'was not found'],
      ['services', 'wiki_worker'],
    ] as const) {
      await page.open(`${url}#/${address}`)
      await shows(text)
      if (address.startsWith('terminal')) await page.until('/[#$]/.test(document.querySelector(".xterm-rows")?.textContent)')
      t.strictSame(await sidewaysOverflows(page), [], `#/${address}`)
    }
    await page.evaluate('scrollTo(0, 900)')
    await page.until('history.state.place.scrollY === 900')
    await page.reload()
    await page.until('scrollY === 900')
    await page.open(`${url}#/stacks/shop`)
    await shows('Release 1')
    await saveScreenshot('stack')
    await page.evaluate('history.back()')
    await page.until('scrollY === 900')
    t.strictSame(page.problems.splice(0), [])
    await page.resize(1280, 720)
    await page.open('about:blank')
  })

  await t.test('the lab shows the leader of a recorded run', { timeout: 120_000 }, async (t) => {
    const file = join(t.testdir(), 'lab.html')
    await promisify(execFile)(process.execPath, [cliFile, 'lab', '--out', file])
    await page.open(`${pathToFileURL(file)}#script=0:timeout:1&at=500`)
    await has('svg')
    await saveScreenshot('lab')
    t.match(await page.evaluate('document.body.innerText'), /S1 leads term 1/i)
    t.strictSame(page.problems.splice(0), [])
  })

  await t.test('the manual draws a diagram, and its search finds a guide', { timeout: 800_000 }, async (t) => {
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
    await page.open(`${url}docs/guides/rollouts.html`)
    await has('figure.diagram > svg')
    await page.evaluate('document.querySelector("button[aria-label=Search]").click()')
    await has('#localsearch-input:focus')
    await page.evaluate('document.execCommand("insertText", false, "dead letter")')
    await has('a.result[href*="queues"]')
    await saveScreenshot('manual')
    t.strictSame(page.problems, [])
  })
})
