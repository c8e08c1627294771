import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import t from 'tap'
import type { InlineFunction } from '../../lib/drivers/inline/inline-driver.js'
import { createPeer, inlineDriver } from '../../lib/index.js'
import { launchBrowser, noBrowser, openPage } from '../support/browser.js'
import { cliFile } from '../support/lab-peer.js'

const markup = '<img src=x onerror=alert(1)>'
const greet: InlineFunction = async ({ log, task, signal }) => {
  log(`hello from ${task.slot} ${markup}`)
  await once(signal, 'abort')
}

const undo: (() => unknown)[] = []
t.teardown(async () => {
  for (const step of undo.reverse()) await step()
})
const dir = await mkdtemp(join(tmpdir(), 'skein-dashboard-'))
undo.push(() => rm(dir, { recursive: true }))

function skein(...args: string[]) {
  const child = spawn(process.execPath, [cliFile, ...args, '--format', 'json'], { stdio: ['ignore', 'pipe', 'ignore'] })
  const exited = once(child, 'exit')
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  const end = async (signal: NodeJS.Signals): Promise<unknown> => {
    child.kill(signal)
    return (await exited)[0]
  }
  undo.push(() => end('SIGKILL'))
  return { end, next: async () => JSON.parse((await lines.next()).value) }
}

async function start(name: string, join?: string) {
  const peer = await createPeer({ name, join, dashboard: {}, drivers: [inlineDriver({ functions: { greet } })] })
  undo.push(() => peer.stop())
  return peer
}

async function up(name: string, ...flags: string[]) {
  const { end, next } = skein('up', '--name', name, '--dir', join(dir, name), '--invite', ...flags)
  return { end, ...(await next()) }
}

const manager = await start('m1')
const invite = { manager: await manager.invite('manager'), worker: await manager.invite('worker') }
const worker = await start('w1', invite.worker)
const task = { driver: 'inline', command: ['greet'] }
await manager.services.create({ name: 'web', labels: { note: markup }, task, mode: { replicas: 2 }, update: { monitorMs: 50 } })

t.test('the server needs a session to read, and an operator’s session to write', async (t) => {
  const { address, link } = manager.dashboard!
  const post = (path: string, secret: string, body = '') =>
    fetch(`http://${address}/api/${path}`, { method: 'POST', headers: { authorization: `Bearer ${secret}` }, body })
  const signIn = async (url: string) => ((await (await post('session', url.split('=')[1]!)).json()) as { token: string }).token
  t.match(address, /^127\.0\.0\.1:/)
  t.match((await fetch(link())).headers.get('content-security-policy'), /^default-src 'none'; script-src 'sha256-/)
  for (const path of ['state', 'logs/web']) t.equal((await fetch(`http://${address}/api/${path}`)).status, 401)
  t.equal((await post('action', await signIn(link()), '{"verb":"restart","target":"web"}')).status, 403)
  const operator = await signIn(link({ operate: true }))
  for (const body of [
    '{',
    '{"verb":"remove","target":"web"}',
    '{"verb":"scale","target":"web","replicas":-1}',
    ' '.repeat(2_000),
  ])
    t.equal((await post('action', operator, body)).status, 400)
  t.throws(() => worker.dashboard?.link({ operate: true }), { code: 'ERR_SKEIN_FORBIDDEN' })
})

t.test('the command only reads with a worker’s key, or with --read-only', async (t) => {
  for (const command of [
    skein('dashboard', '--connect', invite.worker),
    skein('dashboard', '--connect', invite.manager, '--read-only'),
  ]) {
    t.equal((await command.next()).access, 'read')
    t.equal(await command.end('SIGTERM'), 0)
  }
})

t.test('in a browser', { skip: noBrowser }, async (t) => {
  const command = skein('dashboard', '--connect', invite.manager)
  const browser = await launchBrowser()
  undo.push(() => browser.close())
  const { url } = await command.next()
  const { page, problems } = await openPage(browser, url)
  const panel = (name: string) => page.getByRole('region', { name })
  const press = (name: string) => page.getByRole('button', { name, exact: true }).press('Enter')

  await t.test('labels and the logs of all replicas are shown as text', async (t) => {
    await page.getByText(`note=${markup}`).waitFor()
    await press('web')
    for (const slot of [1, 2]) await page.getByRole('log').getByText(`hello from ${slot} ${markup}`).waitFor()
    t.equal(await page.locator('img').count(), 0)
  })

  await t.test('an operator scales, rolls back, restarts and drains by keyboard', async (t) => {
    const confirm = async (verb: string, name: string): Promise<void> => {
      await press(`${verb} ${name}`)
      await page.getByRole('dialog').waitFor()
      await page.keyboard.press(verb === 'Scale' ? '3' : 'Tab')
      await page.keyboard.press('Enter')
      await page.locator('dialog').waitFor({ state: 'detached' })
    }
    await confirm('Scale', 'web')
    await panel('Services').getByText('3 / 3').waitFor()
    t.match(await panel('Timeline').locator('li', { hasText: 'web scaled' }).textContent(), /by operator/)
    await manager.services.update('web', (spec) => ({ ...spec, task: { ...task, env: { A: 'b' } } }))
    await confirm('Roll back', 'web')
    t.equal((await manager.services.get('web')).spec.task.env, undefined)
    await confirm('Restart', 'web')
    await panel('Timeline').getByText('web restarted').waitFor()
    await confirm('Drain', 'w1')
    t.equal((await manager.nodes.get('w1')).availability, 'drain')
  })

  await t.test('a used link is refused; a worker’s page only reads, and fits 320 px in dark and light', async (t) => {
    const other = await openPage(browser, url, { viewport: { width: 320, height: 640 }, reducedMotion: 'reduce' })
    t.match(await other.page.getByRole('alert').textContent(), /already used/)
    t.not((await command.next()).url, url)
    await other.page.goto(worker.dashboard!.link())
    await other.page.getByRole('button', { name: 'web', exact: true }).click()
    t.equal(await other.page.getByRole('button', { name: /Scale|Restart|Drain/ }).count(), 0)
    t.equal(await other.page.evaluate('document.documentElement.scrollWidth'), 320)
    t.equal(await other.page.evaluate('getComputedStyle(document.querySelector(".bar i")).transitionDuration'), '0s')
    const background = () => other.page.evaluate('getComputedStyle(document.body).backgroundColor')
    const light = await background()
    await other.page.emulateMedia({ colorScheme: 'dark' })
    t.not(await background(), light)
    await other.page.close()
  })

  await t.test('the page shows the death of the leader, and then its successor', async (t) => {
    const first = await up('a', '--http', '127.0.0.1:0')
    t.equal((await fetch(`http://${first.http}/livez`)).status, 200)
    const managers = [first, ...(await Promise.all(['b', 'c'].map((name) => up(name, '--join', first.invite.manager))))]
    const { page } = await openPage(browser, (await skein('dashboard', '--dir', join(dir, 'a')).next()).url)
    await page.locator('#managers', { hasText: '3 / 3' }).waitFor()
    // Usually the founder, which is the only manager that the command was given.
    const name = await page.locator('#leader', { hasText: /^[abc]$/ }).textContent()
    const killedMs = performance.now()
    await managers.find((each) => each.name === name).end('SIGKILL')
    await page.locator('#leader', { hasNotText: String(name) }).waitFor()
    t.comment(`shown after ${Math.round(performance.now() - killedMs)} ms`)
    await page.locator('#leader', { hasText: /^[abc]$/ }).waitFor()
    await page.getByText(`Node ${name} is`).first().waitFor()
    await page.close()
  })

  await t.test('after a reload, thousands of pending tasks are one line with their reason', async (t) => {
    await page.reload()
    await manager.services.create({
      name: 'big',
      task,
      mode: { replicas: 3_000 },
      placement: { constraints: ['node.labels.gpu == yes'] },
    })
    await press('big: 3000 tasks pending')
    t.match(await panel('Needs attention').textContent(), /gpu|constraint/)
    t.ok((await page.locator('*').count()) < 1_000)
  })

  await t.test('the page made no error and no foreign request, and says when its server is gone', async (t) => {
    t.strictSame(problems, [])
    t.equal(await command.end('SIGINT'), 0)
    await page.getByText('server does not answer').waitFor()
  })
})
