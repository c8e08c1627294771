/**
 * Runs examples/disposable-app as a client of separate managers. Also runs that example, and the app of docs/guides/my-app.md,
 * with no cluster configured.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import t from 'tap'
import { createPeer, makeFoundingToken } from '../../../lib/index.js'
import { eventually, freshDir, type Teardown } from '../../support/cluster.js'
import { page, root } from '../../support/documents.js'
import { freePort, freePorts } from '../../support/ports.js'

const example = ['examples/disposable-app/app.mjs']
const manual = ['--input-type=module', '--eval', /```js\n([\s\S]*?)```/.exec(page('guides/my-app'))?.[1] ?? '']
t.jobs = 3

async function run(t: Teardown, args: readonly string[], env: NodeJS.ProcessEnv) {
  const port = await freePort()
  const child = spawn(process.execPath, args, { cwd: root, env: { ...env, PORT: String(port) } })
  const exited = once(child, 'close').then(([code]) => code)
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (output += data))
  const end = (signal: NodeJS.Signals) => Promise.resolve(child.kill(signal)).then(() => exited)
  t.teardown(() => end('SIGKILL'))
  const request = async (method: string, path = '/') =>
    (await (await fetch(`http://127.0.0.1:${port}${path}`, { method })).text()).trim()
  return {
    exited,
    end,
    request,
    output: () => output,
    listening: () => eventually('the app listens', () => request('GET', '/live').then(() => true)),
  }
}

t.test('an order survives the loss of every instance', { timeout: 120_000 }, async (t) => {
  const listens = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const join = `skein://${makeFoundingToken()}@${listens.join()}`
  const managers = await Promise.all(listens.map((listen) => createPeer({ join, listen, dir: freshDir(t), expect: 3 })))
  t.teardown(() => Promise.all(managers.map((peer) => peer.stop())))
  const { key } = await managers[0]!.access.create({ name: 'shop', role: 'coordinator', namespace: 'default' })

  const old = await run(t, example, { SKEIN_CONNECT: key })
  await old.listening()
  t.equal(await old.request('POST'), 'order 1')
  await old.end('SIGKILL')

  const next = await run(t, example, { SKEIN_CONNECT: key, NODE_ENV: 'development' })
  await eventually('the first order ships', async () => (await next.request('GET', '/1')) === 'shipped')
  t.equal(await next.request('POST'), 'order 2', 'a given key is used in development too')
  for (const line of ['order 2 has shipped', '2 orders so far']) await eventually(line, async () => next.output().includes(line))
  t.equal(await next.end('SIGTERM'), 0)
})

for (const [args, variable, response] of [
  [example, 'SKEIN_CONNECT', 'order 1'],
  [manual, 'SKEIN_JOIN', 'visit 1'],
] as const)
  t.test(`without ${variable}, the app runs alone in development, and fails in production`, { timeout: 120_000 }, async (t) => {
    const alone = await run(t, args, { NODE_ENV: 'development' })
    await alone.listening()
    t.equal(await alone.request('POST'), response)
    t.equal(await alone.end('SIGTERM'), 0)
    const misconfigured = await run(t, args, { NODE_ENV: 'production', [variable]: '' })
    t.equal(await misconfigured.exited, 1)
    t.match(misconfigured.output(), `Error: Set ${variable}`)
  })
