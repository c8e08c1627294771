/**
 * Tests HTTP routing through the proxies of two nodes: manager `a` at the address `near`, which runs the task, and worker `b` at
 * `far`, which reaches it through a tunnel. `web(path)` builds the service's URL, and a response's `seen` is the request as the
 * task received it. `why` diagnoses a URL step by step, and `counted` waits for a proxy metric.
 */
import { once } from 'node:events'
import { Agent } from 'node:http'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { WebSocket } from 'ws'
import { certificateFault, renewalMs, validityOf } from '../../../../lib/features/routes/certificates.js'
import { eventually } from '../../../support/engine.js'
import { converged, deploy } from '../../../support/reach.js'
import { selfSigned } from '../../../support/self-signed.js'
import { begin, get, sendRaw } from '../../../support/web.js'
import {
  a,
  addRoutes,
  b,
  counted,
  far,
  firstBrokenStep,
  http,
  httpPort,
  https,
  httpsPort,
  near,
  serves,
  task,
  web,
} from './http-site.js'

for (const node of [near, far]) {
  await serves(node, web())

  t.test(`${node} routes by host and path, and names the client`, async (t) => {
    const headers = { 'x-forwarded-for': '192.0.2.1', connection: 'close, x-private', 'x-private': '1' }
    const response = await get(node, web('/a?b=c'), { headers, localAddress: '127.0.28.9' })
    t.has(response.seen, { url: '/a?b=c', headers: { host: `web.test:${httpPort}`, 'x-forwarded-for': '127.0.28.9' } })
    t.equal(response.seen.headers['x-private'], undefined)
    t.same(response.headers['set-cookie'], ['a=1', 'b=2'])
    // The fixture's second route is `*.apps.test/api`. It strips that prefix, and limits bodies to 10 bytes.
    t.has((await get(node, http('x.apps.test', '/api?q'))).seen, { url: '/?q', headers: { 'x-forwarded-prefix': '/api' } })
    t.equal((await get(node, http('x.apps.test', '/apiary'))).status, 404)
    t.has(await get(node, web(), { method: 'HEAD' }), { status: 200, body: '' })
    const connections = new Set<number>()
    for (let count = 0; count < 20; count++) connections.add((await get(node, web(), { method: 'POST' }, 'x')).seen.from)
    t.ok(connections.size < 20, 'connections to the task are reused')
  })

  t.test(`${node} streams both ways and passes WebSockets`, async (t) => {
    const { request, response } = begin(node, web('/echo'), { method: 'POST' })
    request.flushHeaders()
    const echoed = text(await response)
    request.end('x'.repeat(5_000_000))
    t.equal((await echoed).length, 5_000_000)
    const open = (path: string) => new WebSocket(`ws://${node}:${httpPort}${path}`, { headers: { host: 'web.test' } })
    const socket = open('/ws')
    t.equal(String((await once(socket, 'message'))[0]), 'welcome')
    socket.send('ping')
    t.equal(String((await once(socket, 'message'))[0]), 'ping')
    socket.close(1000)
    t.equal((await once(socket, 'close'))[0], 1000)
    await t.rejects(once(open('/other'), 'open'), /response: 400/)
    const headers = { connection: 'Upgrade', upgrade: 'h2c' }
    t.equal((await get(node, web('/echo'), { method: 'POST', headers }, 'body')).body, 'body', 'an offer of HTTP/2 is ignored')
  })

  t.test(`${node} shows a failed response as failed`, async (t) => {
    // On these paths the task sends no valid response, and on /cut an incomplete one.
    for (const path of ['/drop', '/odd']) t.equal((await get(node, web(path))).status, 502)
    await t.rejects(get(node, web('/cut')).then(({ status }) => status === 502 && Promise.reject(new Error('502'))))
  })
}

t.test('a stopped service keeps its route and its access rules, and no wider route answers for it', async (t) => {
  const routes = [
    { host: 'web.test', path: '/shop' },
    { host: 'web.test', path: '/staff', allow: ['192.0.2.0/24'] },
  ]
  const autoscale = { min: 0, max: 1, requestsPerSecond: 10, wakeTimeoutMs: 300_000 }
  await a.services.create({ name: 'shop', task, routes, autoscale, update: { monitorMs: 0 } }, { wait: true })
  await a.services.stop('shop', { wait: true })
  await eventually('the proxy knows the stop', async () => (await get(far, web('/shop'))).status === 503)
  t.equal((await get(far, web('/staff'))).status, 403)
  t.match(await firstBrokenStep(web('/shop')), { text: /shop is stopped/ })
  t.match(await a.services.get('shop'), { desired: 0 })
  await a.services.remove('shop', { wait: true })
})

t.test('malformed and oversized requests are refused and counted', async (t) => {
  const post = 'POST /api HTTP/1.1\r\nHost: x.apps.test\r\n'
  for (const [request, status] of [
    ['nonsense', 400],
    ['GET /api/../x HTTP/1.1\r\nHost: web.test', 400],
    ['GET /api/..%2Fadmin HTTP/1.1\r\nHost: x.apps.test', 400],
    ['GET /api/a%2f%2e%2e%5cadmin HTTP/1.1\r\nHost: x.apps.test', 400],
    ['GET /api/group%2F..name HTTP/1.1\r\nHost: x.apps.test\r\nConnection: close', 200],
    ['GET /file/..%2Fname HTTP/1.1\r\nHost: web.test\r\nConnection: close', 200],
    [`${post}Host: web.test`, 400],
    [`${post}Content-Length: 1\r\nTransfer-Encoding: chunked`, 400],
    [`${post}X: ${'x'.repeat(17_000)}`, 431],
    [`${post}Content-Length: 11`, 413],
    [`${post}Transfer-Encoding: chunked\r\n\r\nb\r\n12345678901\r\n0`, 413],
    [`${post}Connection: close\r\nX: ${'x'.repeat(15_000)}`, 200],
    ['CONNECT web.test:80 HTTP/1.1', 405],
  ] as const)
    t.match(await sendRaw(far, httpPort, `${request}\r\n\r\n`), `HTTP/1.1 ${status} `)
  t.ok(await counted(b, 'malformed_requests'))
  const pipelined = 'GET /1 HTTP/1.1\r\nHost: web.test\r\n\r\nGET /2 HTTP/1.0\r\nHost: web.test\r\n\r\n'
  t.match(await sendRaw(far, httpPort, pipelined), /"\/1".*"\/2"/s)
})

t.test('a route belongs to one service', async (t) => {
  await t.rejects(
    a.services.create({ name: 'other', task, routes: [{ host: 'WEB.test' }] }),
    /web.test\/ is taken by service web/,
  )
})

t.test('services.hold makes requests wait until it is released or expires', async (t) => {
  await t.rejects(a.services.hold('web', { forMs: 30_001 }), /at most 30 s/)
  t.same(await a.services.hold('web'), { service: 'web', unconfirmed: [] })
  const waiting = get(far, web())
  t.equal(await Promise.race([waiting, counted(b, 'held')]), 1)
  await a.services.release('web')
  t.equal((await waiting).status, 200)
  await a.services.hold('web', { forMs: 200 })
  t.equal((await get(far, web())).status, 200)
})

t.test('HTTPS takes its certificate from a secret', async (t) => {
  const ca = selfSigned('DNS:safe.test')
  await a.secrets.create({ name: 'safe', data: ca })
  await t.rejects(addRoutes({ host: 'else.test', tls: { secret: 'safe' } }), /does not fit the host else.test/)
  await t.rejects(addRoutes({ host: 'safe.test', tls: { secret: 'none' } }), { code: 'ERR_SKEIN_NOT_FOUND' })
  t.equal((await addRoutes({ host: 'safe.test', tls: { secret: 'safe' } })).specVersion, 1, 'no task is replaced')
  t.equal((await serves(far, https('safe.test'), { ca })).seen.headers['x-forwarded-proto'], 'https')
  t.has(await get(far, http('safe.test', '/a?b')), { status: 308, headers: { location: https('safe.test', '/a?b') } })
  await t.rejects(a.secrets.remove('safe'), /used by web/)
  await t.rejects(get(far, https('web.test'), { ca }))
  await sendRaw(far, httpsPort, 'this is not a TLS hello')
  t.ok(await counted(b, 'failed_handshakes'))
  t.equal(await firstBrokenStep(https('safe.test')), undefined)
  t.equal((await firstBrokenStep(https('web.test')))?.step, 'certificate')
  const { toMs } = validityOf(ca)
  t.match(certificateFault(ca, 'safe.test', toMs + 1), /expired/)
  t.equal(Math.round((toMs - renewalMs(ca)) / 3_600_000), 24, 'renewal is due with a third of the life left')
})

t.test('why reports an unreachable ACME server', async (t) => {
  await addRoutes({ host: 'early.test', tls: 'acme' })
  t.ok(
    await eventually('the order fails', async () =>
      (await firstBrokenStep(https('early.test')))?.text.includes('cannot be reached'),
    ),
  )
  await addRoutes()
})

t.test('why names the first broken step', async (t) => {
  t.equal(await firstBrokenStep(web()), undefined)
  await t.rejects(a.why('ftp://web.test'), { code: 'ERR_SKEIN_INVALID_OPTION' })
  t.match(await firstBrokenStep('http://web.test:81'), { step: 'listening node', text: `on port ${httpPort}` })
  t.match(await firstBrokenStep(http('none.test')), { step: 'route' })
  const task = { command: [process.execPath, '-e', 'setTimeout(() => {}, 600_000)'] }
  const deaf = { name: 'deaf', task, update: { progressDeadlineMs: 1_000 } }
  await deploy(a, { ...deaf, mode: { replicas: 0 }, routes: [{ host: 'deaf.test' }] })
  t.match(await firstBrokenStep(http('deaf.test')), { step: 'healthy task' })
  await a.services.scale('deaf', 1)
  await t.rejects(converged(a, 'deaf'), { message: /^deaf does not serve its route: .*nobody listens/ })
  t.match(await firstBrokenStep(http('deaf.test')), { step: 'port', text: /nobody listens.*\$PORT/ })
  t.equal((await get(far, http('deaf.test'))).status, 503)
  await a.services.remove('deaf')
  await a.services.create({ name: 'late', task, dependsOn: [{ service: 'absent' }], routes: [{ host: 'late.test' }] })
  t.match(await firstBrokenStep(http('late.test')), { step: 'healthy task', text: /absent/ }, 'scaling would not help')
  await a.services.remove('late')
})

t.test('an update moves a keep-alive client, and waits for the open request', async (t) => {
  const agent = new Agent({ keepAlive: true })
  t.teardown(() => agent.destroy())
  const send = () => get(far, web(), { agent, method: 'POST' }, 'x')
  const old = (await send()).seen.task
  const { request, response } = begin(far, web('/echo'), { method: 'POST' })
  request.write('before ')
  const echoed = text(await response)
  await a.services.restart('web')
  const statuses = new Set<unknown>()
  while ((await a.tasks.get(old)).desired === 'running') statuses.add((await send()).status)
  for (let count = 0; count < 50; count++) statuses.add((await send()).status)
  request.end('after')
  t.equal(await echoed, 'before after')
  await converged(a, 'web')
  t.same([...statuses], [200])
  t.not((await send()).seen.task, old)
})

t.test('a stopping peer closes idle clients and finishes open requests', async (t) => {
  const idle = sendRaw(far, httpPort, '')
  const { request, response } = begin(far, web('/echo'), { method: 'POST' })
  request.write('before ')
  const echoed = text(await response)
  const stopped = b.stop({ timeoutMs: 60_000 })
  await idle
  request.end('after')
  t.equal(await echoed, 'before after')
  await stopped
})
