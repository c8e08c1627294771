/**
 * Tests reaching services by name from outside containers: from an app through `peer.endpoints` (an http.Agent, a fetch
 * dispatcher or a local port), and from process tasks through SKEIN_SVC_ variables. The app's peer is a worker that runs no task.
 */
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer, get } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'
import { silentLogger as logger } from '../../../../lib/base/logger.js'
import { createPeer } from '../../../../lib/index.js'
import { eventually } from '../../../support/engine.js'
import { converged, deploy } from '../../../support/reach.js'

/** SIGTERM kills it at once, so only the drain protects its requests. */
const server = `
const { env } = process
let dropped = 0
require('http').createServer((request, response) => {
  if (request.url === '/echo') request.pipe(response)
  else if (request.url === '/env') response.end(JSON.stringify(env))
  else if (request.url === '/moved') response.writeHead(302, { location: '/' }).end()
  else if (request.url === '/drop') dropped++, request.socket.destroy()
  else if (request.url === '/dropped') response.end(String(dropped))
  else if (request.url === '/port') response.end(String(request.socket.remotePort))
  else if (request.url === '/endless') response.write('.')
  else if (request.url !== '/silent') setTimeout(() => response.end(env.SKEIN_TASK), 5)
}).on('upgrade', (request, socket) => {
  socket.write('HTTP/1.1 101 OK\\r\\nConnection: upgrade\\r\\nUpgrade: echo\\r\\n\\r\\n')
  socket.pipe(socket)
}).listen(env.DEAF === env.SKEIN_SLOT ? 0 : env.PORT, '127.0.0.1')`
const command = [process.execPath, '-e', server]
const placement = { constraints: ['node.role == manager'] }
const inStack = { command, ports: [{ name: 'http' }], deploy: { placement } }

t.setTimeout(600_000)
const cwd = t.testdir({ 'stack.json': JSON.stringify({ services: { front: inStack, web: inStack } }) })
const dir = join(cwd, 'peer')
const manager = await createPeer({ dir, listen: '127.0.0.1:0', logger })
const app = await createPeer({ listen: '127.0.0.1:0', join: await manager.invite('worker'), logger })
t.teardown(async () => {
  for (const peer of [app, manager]) await peer.stop({ timeoutMs: 0 })
})
const [agent, dispatcher] = [app.endpoints.agent(), app.endpoints.dispatcher()]
const viaDispatcher = async (url: string, init: RequestInit = {}) => (await fetch(url, { ...init, dispatcher })).text()
const viaAgent = async (url: string) => text((await once(get(url, { agent }), 'response'))[0])
const firstResponse = (name: string, path = '') =>
  eventually(`${name} answers`, () => app.endpoints.pick(name) && viaAgent(`http://${name}/${path}`).catch(() => ''))

await deploy(manager, {
  name: 'web',
  task: { command, health: { tcp: {}, intervalMs: 200, startPeriodMs: 60_000, startIntervalMs: 50 } },
  ports: [{}],
  mode: { replicas: 2 },
  update: { monitorMs: 200 },
  placement,
})

t.test('pick rotates through the tasks, also on a node that receives no gossip about them', async (t) => {
  for (const { endpoints } of [manager, app]) {
    const picked = await eventually('both tasks are known', () => {
      const two = [endpoints.pick('web'), endpoints.pick('web')]
      return two[0]?.task !== two[1]?.task && two.every((each) => each?.ports.length) && two
    })
    for (const each of picked) t.equal(await viaDispatcher(`http://${each?.host}:${each?.ports[0]}/`), each?.task)
    t.equal(endpoints.pick('nothing'), undefined)
  }
  t.throws(() => app.endpoints.pick(undefined as never), { code: 'ERR_SKEIN_INVALID_OPTION' })
})

t.test('agent and dispatcher balance each request over connections that they keep', async (t) => {
  for (const request of [viaAgent, viaDispatcher]) {
    const [tasks, ports] = [new Set<string>(), new Set<string>()]
    for (let count = 0; count < 40; count++) tasks.add(await request('http://web/'))
    for (let count = 0; count < 40; count++) ports.add(await request('http://web/port'))
    t.equal(tasks.size, 2)
    t.ok(ports.size < 20)
  }
})

t.test('bodies, redirects, aborts, timeouts and upgrades work as with any server', async (t) => {
  const body = randomBytes(2 ** 21).toString('hex')
  t.ok((await viaDispatcher('http://web/echo', { method: 'POST', body })) === body)
  t.equal(await viaDispatcher('http://web/echo', { method: 'DELETE', body: new Blob(['hi']).stream(), duplex: 'half' }), 'hi')
  t.equal(await viaDispatcher('http://web/', { method: 'HEAD' }), '')
  t.match(await viaDispatcher('http://web/moved'), /\.\d\./)
  for (const path of ['silent', 'endless'])
    await t.rejects(viaDispatcher(`http://web/${path}`, { signal: AbortSignal.timeout(100) }), /abort/)
  const slow = get('http://web/silent', { agent, timeout: 20 })
  await once(slow, 'timeout')
  await once(slow.destroy(), 'error')
  const [, socket] = await once(get('http://web/', { agent, headers: { connection: 'upgrade', upgrade: 'echo' } }), 'upgrade')
  t.equal(await text(socket.end('ping')), 'ping')
})

t.test('a request that was sent is never repeated', async (t) => {
  await t.rejects(viaDispatcher('http://web/drop'))
  const counts = manager.endpoints.list({ service: 'web' }).map(({ ports }) => viaAgent(`http://127.0.0.1:${ports[0]}/dropped`))
  t.same((await Promise.all(counts)).sort(), ['0', '1'])
})

t.test('services.hold makes requests wait, even on open keep-alive connections', async (t) => {
  await Promise.all([viaAgent, viaDispatcher, viaAgent, viaDispatcher].map((request) => request('http://web/')))
  await manager.services.hold('web')
  const response = viaDispatcher('http://web/')
  t.equal(await Promise.race([response, eventually('the request is held', () => app.metrics().skein_ingress_held_total)]), 1)
  await manager.services.release('web')
  t.match(await response, /\.\d\./)
})

t.test('no request fails during an update', async (t) => {
  let isOver = false
  const tasks = new Set<string>()
  const load = [viaAgent, viaDispatcher, viaAgent, viaDispatcher].map(async (request) => {
    while (!isOver || tasks.size < 4) tasks.add(await request('http://web/'))
  })
  await eventually('both tasks have answered', () => tasks.size === 2)
  await manager.services.update('web', (spec) => ({ ...spec, task: { ...spec.task, env: { VERSION: '2' } } }))
  await converged(manager, 'web')
  isOver = true
  await t.resolves(Promise.all(load))
})

t.test('a task that refuses connections is skipped, and a port that no task has is an error', async (t) => {
  await deploy(manager, { name: 'half', task: { command, env: { DEAF: '1' } }, ports: [{}], mode: { replicas: 2 }, placement })
  const task = await firstResponse('half')
  t.same(
    new Set(await Promise.all(Array.from({ length: 20 }, () => viaDispatcher('http://half/', { method: 'POST' })))),
    new Set([task]),
  )
  await t.rejects(viaAgent('http://half:81/'), { code: 'ECONNREFUSED', message: /service half cannot be reached: .* no port 81/ })
})

t.test('address gives a local port for any protocol', async (t) => {
  const { host, port } = await app.endpoints.address('web')
  t.match(await viaDispatcher(`http://${host}:${port}/`), /\.\d\./)
  t.same(await app.endpoints.address('WEB'), { host, port })
  await t.rejects(app.endpoints.address('nothing'), { code: 'ERR_SKEIN_NOT_FOUND' })
  for (const bad of ['admin', 0, 1.5, 65_536])
    await t.rejects(app.endpoints.address('web', bad), { code: 'ERR_SKEIN_INVALID_OPTION' })
})

t.test('an announced app is reached by its name', async (t) => {
  const own = createServer((_, response) => response.end('announced')).listen(0, '127.0.0.1')
  t.teardown(() => own.close())
  await once(own, 'listening')
  manager.announce('api', { http: `127.0.0.1:${(own.address() as AddressInfo).port}` })
  t.equal(await firstResponse('api'), 'announced')
})

t.test('SKEIN_SVC_ variables lead to the services of the same stack, also after a proxy restart', async (t) => {
  const main = fileURLToPath(new URL('../../../../npm/cli.js', import.meta.url))
  await promisify(execFile)(process.execPath, [main, '--dir', dir, 'stack', 'deploy', '-c', 'stack.json', '--detach', 'shop'], {
    cwd,
  })
  const env = JSON.parse(await firstResponse('web.shop', 'env'))
  t.equal(await viaAgent(`http://${env.SKEIN_SVC_WEB}/`), env.SKEIN_TASK)
  t.equal(env.SKEIN_SVC_SHOP_FRONT, env.SKEIN_SVC_FRONT)
  const front = await firstResponse('shop_front')
  t.equal(await viaAgent(`http://${env.SKEIN_SVC_FRONT_HTTP}/`), front)
  const pid = await eventually('the proxy reports', () => manager.metrics().skein_ingress_pid as number)
  process.kill(pid, 'SIGKILL')
  await eventually('a new proxy runs', () => (manager.metrics().skein_ingress_pid ?? pid) !== pid)
  t.equal(await viaAgent(`http://${env.SKEIN_SVC_FRONT}/`), front)
})
