/**
 * Tests the client of the Docker Engine API against mocks: finding the socket, negotiating the version, reporting errors, and
 * running health probes.
 */
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import t, { type Test } from 'tap'
import { createPeer, dockerDriver, inlineDriver } from '../../../../../lib/index.js'
import {
  Engine,
  type EngineVersion,
  findEngineSocket,
  negotiateApiVersion,
} from '../../../../../lib/runtime/drivers/docker/engine.js'
import { execIn } from '../../../../../lib/runtime/drivers/docker/exec.js'
import { eventually } from '../../../../support/engine.js'

function scratch(t: Test): string {
  const dir = mkdtempSync(join(tmpdir(), 'engine-'))
  t.teardown(() => rmSync(dir, { recursive: true }))
  return dir
}

/**
 * Starts a mock engine that responds to every request with `version`, or never responds without one. Returns the path of its
 * socket.
 */
async function mockEngine(t: Test, version?: EngineVersion): Promise<string> {
  const socket = join(scratch(t), 'docker.sock')
  const server = createServer((_request, response) => void (version && response.end(JSON.stringify(version)))).listen(socket)
  t.teardown(() => void server.close())
  await once(server, 'listening')
  return socket
}

t.test('the API version is the newest that both sides know, or the oldest that the engine accepts', async (t) => {
  for (const [MinAPIVersion, ApiVersion, chosen] of [
    ['1.12', '1.41', '1.41'],
    ['1.44', '1.52', '1.47'],
    ['1.60', '1.100', '1.60'],
  ] as const)
    t.equal(negotiateApiVersion({ Version: 'any', MinAPIVersion, ApiVersion }), chosen)
})

t.test('DOCKER_HOST decides, and a remote engine is not used', async (t) => {
  t.equal(findEngineSocket({ DOCKER_HOST: 'unix:///some/where.sock' }), '/some/where.sock')
  t.equal(findEngineSocket({ DOCKER_HOST: 'ssh://builder' }), undefined)
})

t.test('an unresponsive engine is reported as slow', async (t) => {
  await t.rejects(new Engine(await mockEngine(t)).greet(20), { code: 'ERR_SKEIN_TIMEOUT', message: /docker.sock is slow/ })
})

t.test('an engine that is too old is reported on the cluster’s first node and on the task', async (t) => {
  const socket = await mockEngine(t, { Version: '19.03.1', ApiVersion: '1.40' })
  await using peer = await createPeer({ name: 'old', drivers: [dockerDriver({ socket })] })
  await eventually('the node reports it', async () => (await peer.nodes.get('old')).why.includes('too old'))
  await peer.services.create({ name: 'web', task: { image: `127.0.0.1:1/web@sha256:${'0'.repeat(64)}` } })
  const { why } = await eventually('the task was examined', async () =>
    (await peer.tasks.list()).items.find(({ why }) => why.includes('suitable')),
  )
  t.match(why, /\(old\) the Docker engine is too old: 19.03.1 .* 20.10/)
})

t.test("a refused stream or upgrade carries the engine's status and words", async (t) => {
  const socket = join(scratch(t), 'docker.sock')
  const server = createServer(({ url }, response) => {
    if (url === '/version') response.end(JSON.stringify({ Version: '27', ApiVersion: '1.47' }))
    else response.writeHead(409).end(JSON.stringify({ message: `not now: ${url}` }))
  }).listen(socket)
  t.teardown(() => void server.close())
  await once(server, 'listening')
  const engine = new Engine(socket)
  const query = { tail: 1, since: undefined }
  await t.rejects(engine.stream('GET', '/logs', { query }), { statusCode: 409, message: /^not now: \/v1.47\/logs\?tail=1$/ })
  await t.rejects(engine.hijack('/start', { body: {} }), { statusCode: 409, message: 'not now: /v1.47/start' })
})

t.test("an app's own driver named docker runs tasks without an image", async (t) => {
  const own = { ...inlineDriver({ functions: { work: async () => {} } }), name: 'docker' }
  await using peer = await createPeer({ drivers: [own] })
  await peer.services.create({
    name: 'web',
    task: { driver: 'docker', command: ['work'], options: { image: 'web' } },
    restart: { when: 'none' },
  })
  await t.resolves(eventually('it has run', async () => (await peer.tasks.list()).items[0]?.observed === 'complete'))
})

t.test('a probe has reached its container only if containerd has tried its command', async (t) => {
  // `Pid` is what the engine reports for the exec; 0 means that no process started. Without `output`, the probe times out. For a
  // probe that did not reach its container, the last call of `onDelay` gives a reason.
  const cases = [
    { Pid: 0, isReached: false },
    { Pid: 7, isReached: true },
    { Pid: 0, output: 'connection error: dial unix containerd.sock', isReached: false },
    { Pid: 7, output: 'connection error: dial unix containerd.sock', isReached: true },
    { Pid: 0, output: 'OCI runtime exec failed: /run/containerd/a: no such file', isReached: true },
  ]
  for (const { Pid, output, isReached } of cases) {
    const [socket, timeout] = [new PassThrough(), new AbortController()]
    if (output) socket.end(Buffer.concat([Uint8Array.of(1, 0, 0, 0, 0, 0, 0, output.length), Buffer.from(output)]))
    const read = async () => {
      if (!output) setImmediate(() => timeout.abort())
      return { Pid, Running: false, ExitCode: 126 }
    }
    const engine = { call: async () => ({ Id: 'a' }), hijack: async () => socket, read } as unknown as Engine
    let delay: string | undefined
    const target = { engine, container: 'c', admitExec: async () => ({ [Symbol.dispose]() {} }) }
    const ended = execIn(target, ['true'], { signal: timeout.signal, isProbe: true, onDelay: (reason) => (delay = reason) })
    t.strictSame([await ended.catch(() => 'timeout'), delay === undefined], [output ? 126 : 'timeout', isReached])
  }
})
