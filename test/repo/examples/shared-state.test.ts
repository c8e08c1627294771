/** Runs the examples shared-cache and chat, and the app of docs/guides/my-app.md, each as three processes. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import t from 'tap'
import { WebSocket } from 'ws'
import { makeFoundingToken } from '../../../lib/index.js'
import { eventually, type Teardown } from '../../support/cluster.js'
import { page, root } from '../../support/documents.js'
import { freePorts } from '../../support/ports.js'

async function startThree(t: Teardown, ...args: string[]) {
  const ports = await freePorts(6)
  const listens = ports.slice(3).map((port) => `127.0.0.1:${port}`)
  const join = `skein://${makeFoundingToken()}@${listens.join()}`
  const start = async (at: number) => {
    const env = { SKEIN_JOIN: join, SKEIN_LISTEN: listens[at], PORT: String(ports[at]) }
    const child = spawn(process.execPath, args, { cwd: root, env, stdio: ['ignore', 'pipe', 'inherit'] })
    const exited = once(child, 'exit')
    const end = async (signal: NodeJS.Signals): Promise<unknown> => {
      child.kill(signal)
      return (await exited)[0]
    }
    t.teardown(() => end('SIGKILL'))
    const lines: string[] = []
    child.stdout.on('data', (data) => lines.push(String(data)))
    const request = async (path: string, init?: RequestInit): Promise<string> => {
      const response = await fetch(`http://127.0.0.1:${ports[at]}${path}`, init)
      return `${response.status} ${await response.text()}`.trim()
    }
    await eventually('the app listens', () => request('/live'))
    return { port: ports[at], request, end, lines }
  }
  return await Promise.all([start(0), start(1), start(2)])
}

t.test('shared-cache: writes and expiry reach every instance, even after one is killed', async (t) => {
  const [one, two, three] = await startThree(t, 'examples/shared-cache/server.mjs')
  t.equal(await one.request('/theme', { method: 'PUT', body: 'dark' }), '204')
  for (const app of [two, three]) await eventually('the copy has it', async () => (await app.request('/theme')) === '200 dark')
  t.match(await one.request('/theme?ttlMs=soon', { method: 'PUT', body: 'x' }), /^400 .*ttlMs/)
  await one.end('SIGKILL')
  await eventually(
    'a write is taken',
    async () => (await two.request('/theme?ttlMs=50', { method: 'PUT', body: 'light' })) === '204',
  )
  await eventually('it expires', async () => (await three.request('/theme')) === '404')
})

t.test('chat: a room spans the processes, and a killed server leaves the list', async (t) => {
  const [one, two, three] = await startThree(t, 'examples/chat/server.mjs')
  const enter = async ({ port }: typeof one, room: string) => {
    const socket = new WebSocket(`ws://127.0.0.1:${port}/${room}`)
    t.teardown(() => socket.terminate())
    const texts: string[] = []
    socket.on('message', (data: Buffer) => texts.push(JSON.parse(data.toString()).text ?? ''))
    await once(socket, 'message')
    return { socket, text: () => texts.join('') }
  }
  const [first, second, elsewhere] = await Promise.all([enter(two, 'lobby'), enter(three, 'lobby'), enter(three, 'attic')])
  first.socket.send('a')
  await eventually('both have it', async () => first.text() === 'a' && second.text() === 'a')
  const isListed = async () => (await two.request('/servers')).includes(`:${one.port}`)
  await eventually('the server is listed', isListed)
  await one.end('SIGKILL')
  await eventually('the server is gone', async () => !(await isListed()))
  second.socket.send('b')
  await eventually('the room goes on', async () => first.text() === 'ab')
  t.equal(elsewhere.text(), '')
})

t.test('my-app.md: one counter, and a poller that moves on SIGTERM', async (t) => {
  const code = /```js\n([\s\S]*?)```/.exec(page('guides/my-app'))?.[1] ?? ''
  t.ok(code.split('\n').length <= 42)
  const apps = await startThree(t, '--input-type=module', '--eval', code)
  for (const [at, app] of apps.entries()) t.equal(await app.request('/'), `200 visit ${at + 1}`)
  const poller = await eventually('a process polls', async () => apps.find(({ lines }) => lines.length > 0))
  // Like clients behind a load balancer, these keep sending requests until the process reports that it is not ready.
  const responses: string[] = []
  const client = async () => {
    do responses.push(await poller.request('/'))
    while ((await poller.request('/ready')) === '200')
  }
  const clients = Array.from({ length: 8 }, client)
  t.equal(await poller.end('SIGTERM'), 0)
  await Promise.all(clients)
  t.same(
    responses.filter((response) => !response.startsWith('200 visit')),
    [],
  )
  const next = await eventually('another polls', async () => apps.find((app) => app !== poller && app.lines.length > 0))
  await eventually('it is ready', async () => (await next.request('/ready')) === '200')
  t.match(await next.request('/'), /^200 visit/)
})

t.test('my-app.md: without a quorum, a process is alive but not ready', async (t) => {
  const code = /```js\n([\s\S]*?)```/.exec(page('guides/my-app'))?.[1] ?? ''
  const [app, ...others] = await startThree(t, '--input-type=module', '--eval', code)
  t.equal(await app.request('/'), '200 visit 1')
  await Promise.all(others.map((other) => other.end('SIGKILL')))
  await eventually('it is not ready', async () => (await app.request('/ready')) === '503')
  t.equal(await app.request('/live'), '200')
})

t.test('my-app.md: the server exits although a WebSocket is open', async (t) => {
  const code = /```js\n([\s\S]*?)```/.exec(page('guides/my-app'))?.[1] ?? ''
  const withSockets = code.replace('// `ended`', "import { WebSocketServer } from 'ws'\nnew WebSocketServer({ server })\n$&")
  const [app] = await startThree(t, '--input-type=module', '--eval', withSockets)
  await once(new WebSocket(`ws://127.0.0.1:${app.port}`), 'open')
  t.equal(await app.end('SIGTERM'), 0)
})
