/**
 * Tests examples/rooms, a collaborative editor, installed with the commands from its README. Two browser windows edit one
 * document while app instances are killed and restarted. No keystroke may be lost, and only one instance at a time may own the
 * document.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import t from 'tap'
import { WebSocket, WebSocketServer } from 'ws'
import { connect } from '../../../lib/index.js'
import { run, runDocCommands, slow } from '../../repo/toolchains/support.js'
import { launchBrowser, noBrowser, openPage } from '../../support/browser.js'
import { eventually, freshDir } from '../../support/cluster.js'
import { blocks, read, root } from '../../support/documents.js'
import { freePorts } from '../../support/ports.js'

/**
 * A period during which one instance had the document open, parsed from its log. `fence` is the fencing token, which must
 * increase with each owner.
 */
interface Ownership {
  readonly instance: number
  readonly fence: number
  readonly fromMs: number
  untilMs?: number
}

t.setTimeout(slow.timeout)
t.test('two windows converge through a kill and a rolling deploy', { ...slow, skip: noBrowser }, async (t) => {
  const [cwd, ports] = [freshDir(t), await freePorts(7)]
  cpSync(join(root, 'examples/rooms'), cwd, { recursive: true })
  await runDocCommands(cwd, blocks(read('examples/rooms/README.md'), 'sh')[0]!)
  const token = (await run(cwd, ['npx', '--no', 'skein', 'token', 'new'])).trim()
  const peers = ports.slice(3, 6).map((port) => `127.0.0.1:${port}`)
  const urlOf = (instance: number, path: string) => `http://127.0.0.1:${ports[instance]}${path}`
  const textAt = async (instance: number) => (await fetch(urlOf(instance, '/documents/notes'))).text()
  const owners: Ownership[] = []

  async function start(instance: number, more = {}) {
    const own = { SKEIN_LISTEN: peers[instance], SKEIN_DIR: `.skein/${instance}`, PORT: String(ports[instance]) }
    const env = { ...process.env, ...own, SKEIN_JOIN: `skein://${token}@${peers}`, ...more }
    const child = spawn(process.execPath, ['server.mjs'], { cwd, env, stdio: ['ignore', 'pipe', 'inherit'] })
    const closed = once(child, 'close')
    let last: Ownership | undefined
    createInterface(child.stdout).on('line', (line) => {
      const [at = '', what, , , , fence] = line.split(' ')
      if (what === 'closed') last!.untilMs = Date.parse(at)
      if (what !== 'opened') return
      last = { instance, fence: Number(fence), fromMs: Date.parse(at) }
      owners.push(last)
    })
    const end = async (signal: NodeJS.Signals) => {
      child.kill(signal)
      const killedMs = Date.now()
      const [code] = await closed
      if (last !== undefined && signal === 'SIGKILL') last.untilMs ??= killedMs
      return code
    }
    t.teardown(() => end('SIGKILL'))
    await eventually('it is ready', async () => (await fetch(urlOf(instance, '/ready'))).ok)
    return { end }
  }

  const browser = await launchBrowser()
  t.teardown(() => browser.close())
  const apps = await Promise.all([0, 1, 2].map((instance) => start(instance)))
  t.equal(await textAt(0), '', 'the first instance opens the document')
  const windows = await Promise.all([1, 2].map(async (instance) => (await openPage(browser, urlOf(instance, '/notes'))).page))
  const texts = () => Promise.all(windows.map((page) => page.inputValue('textarea')))
  const [typed, over] = [['', ''], new AbortController()]
  // One window types letters and the other digits, so that each keystroke can be traced to its author.
  const typing = windows.map(async (page, at) => {
    const keys = ['abcdefghij', '0123456789'][at]!
    await page.focus('textarea')
    for (let count = 0; !over.signal.aborted; count++) {
      await page.keyboard.type(keys[count % 10]!, { delay: 80 })
      typed[at] += keys[count % 10]!
    }
  })
  const byAuthor = (text: string) => [text.replace(/\d/g, ''), text.replace(/\D/g, '')]
  const editsFlow = async () => {
    const counts = typed.map(({ length }) => length)
    const hasMore = (text: string) => byAuthor(text).every(({ length }, at) => length > counts[at]!)
    await eventually("each window shows the other's new edits", async () => (await texts()).every(hasMore))
  }

  await editsFlow()
  await apps[0]!.end('SIGKILL')
  await editsFlow()
  apps[0] = await start(0)
  // This owner never closes an idle connection, so a leaked one would keep the first instance from exiting.
  const idleOwner = new WebSocketServer({ host: '127.0.0.1', port: ports[6]! })
  t.teardown(() => idleOwner.close())
  const client = await connect(`skein://${token}@${peers}`)
  await client.kv.put('owners/idle', urlOf(6, '')).finally(() => client.stop())
  await once(new WebSocket(urlOf(0, '/documents/idle')), 'open')
  for (const [instance, app] of apps.entries()) {
    t.equal(await app.end('SIGTERM'), 0, 'an instance exits although WebSockets are open')
    apps[instance] = await start(instance)
    await editsFlow()
  }
  over.abort()
  await Promise.all(typing)
  await eventually('they converge', async () => new Set(await texts()).size === 1)
  const [text = ''] = await texts()
  t.strictSame(byAuthor(text), typed, `all ${text.length} keystrokes are there, in order`)

  const owner = owners.at(-1)!.instance
  const other = (owner + 1) % 3
  // An instance forwards requests to the document's owner, but refuses one that was already forwarded.
  t.equal((await fetch(urlOf(other, '/documents/notes'), { headers: { 'x-room-forwarded': '1' } })).status, 421)
  t.equal((await fetch(urlOf(other, '/documents/a/b'))).status, 404)
  const socket = new WebSocket(urlOf(other, '/documents/notes'))
  socket.on('open', () => socket.send(Buffer.from([0, 2, 3, 255, 255, 255])))
  t.equal((await once(socket, 'close'))[0], 1007, 'an invalid update closes only its connection')
  // Hidden, because laying out so much text is slow.
  await windows[0]!.evaluate(`Object.assign(document.querySelector('textarea'), { hidden: true, value: 'x'.repeat(950_000) })
    .dispatchEvent(new Event('input'))`)
  await windows[0]!.getByText('too large').waitFor()

  await browser.close()
  await apps[owner]!.end('SIGTERM')
  t.equal(await textAt(other), text, 'the text survives without a browser')
  t.ok(owners.length >= 3, `${owners.length} owners`)
  owners.sort((a, b) => a.fence - b.fence)
  for (const [at, next] of owners.slice(1).entries())
    t.ok(owners[at]!.untilMs! <= next.fromMs && owners[at]!.fence < next.fence, 'owners never overlap', { owners })
})
