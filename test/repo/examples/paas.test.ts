/** Tests examples/paas, a small multi-tenant hosting platform, through its HTTP API against a real peer. */
import '../../support/short-watch.js'
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import { processDriver } from '../../../lib/index.js'
import { eventually, startPeer } from '../../support/cluster.js'

// Compiled to dist/test/repo/examples/.
const { createPlatform, smallPlan } = await import(new URL('../../../../examples/paas/platform.mjs', import.meta.url).href)
const { addUsage, resume, suspend } = await import(new URL('../../../../examples/paas/operator.mjs', import.meta.url).href)

t.test('a tenant signs up, deploys, reads its logs and leaves, and reaches nothing else', async (t) => {
  const peer = await startPeer(t, { drivers: [processDriver()] })
  const { key } = await peer.access.create({ name: 'paas', role: 'admin' })
  // Processes stand in for containers, so that the test needs no engine.
  const plan = { ...smallPlan, allow: ['all'] }
  const server: Server = await createPlatform(key, { domain: 'paas.test', plan, leaveWithinMs: 0 })
  t.teardown(() => void server.close().closeAllConnections())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const request = async (method: string, path: string, token = '', body?: string) => {
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`
    const response = await fetch(url, { method, headers: { authorization: `Bearer ${token}` }, ...(body && { body }) })
    return { status: response.status, ...((await response.json()) as { token?: string; lines?: { text: string }[] }) }
  }

  let { token, ...ada } = await request('POST', '/tenants/ada')
  t.strictSame(ada, { status: 200, host: 'ada.paas.test' })
  const { token: other } = await request('POST', '/tenants/bob')
  for (const name of ['ada', 'default']) t.match(await request('POST', `/tenants/${name}`), { status: 409 })
  for (const wrong of ['', `${token}x`]) t.match(await request('GET', '/logs/web', wrong), { status: 401 })

  const file = (more: string) => `services: {web: {command: [sh, -c, "echo at $HOST; exec sleep 600"], ${more}}}`
  t.match(
    await request('PUT', '/app', token, file('env_file: package.json')),
    { status: 400 },
    'a tenant cannot read the files of the platform',
  )
  t.match(
    await request('PUT', '/app', token, file('labels: {a: $PATH}')),
    { status: 400 },
    'a tenant cannot read the environment of the platform',
  )
  t.match(await request('PUT', '/app', token, file('')), { status: 200, release: 1, services: ['app_web'] })
  await eventually(
    'the line arrives',
    async () => (await request('GET', '/logs/web', token)).lines?.[0]?.text === 'at ada.paas.test',
  )
  t.match(await request('GET', '/logs/web', other), { status: 404 })

  t.match(await addUsage(peer, 'bob'), { untilMs: Number, cpuSeconds: 0, memoryByteSeconds: 0, requests: 0 })
  await t.rejects(suspend(peer, 'default'), /default is not a tenant/)
  const ofAda = peer.namespace('ada')
  await ofAda.services.create({ name: 'old', task: { command: ['sleep', '600'] }, mode: { replicas: 0 } })
  await ofAda.services.stop('old')
  const command = await ofAda.services.run('app_web', ['sleep', '600'])
  await suspend(peer, 'ada')
  await t.rejects(ofAda.services.get(command.name), { code: 'ERR_SKEIN_NOT_FOUND' })
  t.match(await peer.namespace('ada').services.get('app_web'), { running: 0, stopped: Object })
  t.match(await request('PUT', '/app', token, file('')), { status: 401 }, 'a suspended tenant cannot start its app again')
  t.match(await request('GET', '/logs/web', other), { status: 404 }, 'the other tenant keeps its key')
  token = await resume(peer, 'ada')
  await peer.namespace('ada').services.wait('app_web')
  t.ok((await ofAda.services.get('old')).stopped, 'what the tenant had stopped stays stopped')
  t.match(await request('GET', '/logs/web', token), { status: 200 })

  await peer.namespace('ada').kv.put('left', 'behind')
  const registry = createServer((_request, response) => response.end('{}'))
  t.teardown(() => void registry.close().closeAllConnections())
  await once(registry.listen(0, '127.0.0.1'), 'listening')
  const login = { registry: `127.0.0.1:${(registry.address() as AddressInfo).port}`, username: 'ada', password: 'secret' }
  await peer.namespace('ada').registries.login(login)
  t.match(await request('DELETE', '/account', token), { status: 202 }, 'the response does not wait for the tasks to stop')
  await eventually(
    'the sweep removes the namespace',
    async () => (await peer.namespaces.list({ name: 'ada' })).items.length === 0,
  )
  t.match(await request('GET', '/logs/web', token), { status: 401 })
  t.match(await request('GET', '/logs/web', other), { status: 404 }, 'the other tenant stays')
})

t.test('usage adds up over hours that overlap, and counts no step twice', async (t) => {
  const step = (at: number, rates = {}) => ({ at: new Date(at * 10_000), ...rates })
  const busy = { cpus: 0.5, memoryBytes: 100, requestsPerSecond: 2 }
  const adminWith = (...points: object[]) => ({
    namespaces: { list: async () => ({ items: [{ name: 'ada' }] }) },
    namespace: () => ({ usage: { history: async () => ({ stepMs: 10_000, points }) } }),
  })
  const first = await addUsage(adminWith(step(1, busy), step(2, busy)), 'ada')
  t.strictSame(first, { untilMs: 30_000, cpuSeconds: 10, memoryByteSeconds: 2_000, requests: 40 })
  const later = adminWith(step(2, busy), step(3), step(4, busy))
  const second = await addUsage(later, 'ada', first)
  t.strictSame(second, { untilMs: 50_000, cpuSeconds: 15, memoryByteSeconds: 3_000, requests: 60 })
  t.strictSame(await addUsage(later, 'ada', second), second)
})
