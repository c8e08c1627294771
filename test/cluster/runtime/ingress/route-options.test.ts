/**
 * Tests the options of HTTP routes on the real proxies of two nodes, `near` and `far`: authentication, address lists, rate
 * limits, CORS, headers, compression and sticky sessions. A response's `seen` is the request as the task received it, with the
 * task's id.
 */
import { once } from 'node:events'
import { connect as connectHttp2 } from 'node:http2'
import { createServer as createSecureServer } from 'node:https'
import { createRequire } from 'node:module'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { connect as connectTls } from 'node:tls'
import { brotliDecompressSync, createGunzip, gunzipSync } from 'node:zlib'
import t from 'tap'
import { WebSocket } from 'ws'
import { silentLogger } from '../../../../lib/base/logger.js'
import { connect, createPeer, type Route } from '../../../../lib/index.js'
import { eventually } from '../../../support/engine.js'
import { freePort } from '../../../support/ports.js'
import { converged, deploy } from '../../../support/reach.js'
import { selfSigned } from '../../../support/self-signed.js'
import { begin, get } from '../../../support/web.js'

if (process.platform !== 'linux') {
  t.plan(0, 'needs loopback addresses other than 127.0.0.1')
  process.exit()
}
t.setTimeout(600_000)

const require = createRequire(import.meta.url)
/** Describes each request as JSON. It is also the authentication service, and a socket.io server with its defaults. */
const program = `
const { SKEIN_TASK: task, PORT } = process.env
const server = require('http').createServer((request, response) => {
  const { url, headers } = request
  const send = (status, more, body) => response.writeHead(status, more).end(body)
  if (url === '/verify' && !headers.cookie?.endsWith('session=good')) return send(302, { Location: '/login', 'X-Seen': JSON.stringify(headers) }, 'log in')
  if (url === '/verify') return send(200, { 'X-User': 'ann' })
  if (url === '/slow') return
  if (url === '/grpc') return send(200, { 'Content-Type': 'application/grpc+json' }, 'x'.repeat(2000))
  if (url === '/events' || url === '/lines') return response.writeHead(200, { 'Content-Type': url === '/lines' ? 'text/plain' : 'text/event-stream' }).write('first')
  if (url === '/text' && headers.range) return send(206, { 'Content-Type': 'text/plain', 'Content-Range': 'bytes 0-1999/500000' }, 'x'.repeat(2000))
  if (url === '/text') return send(200, { 'Content-Type': 'text/plain', 'Content-Length': 500000, ETag: '"1"', Vary: 'Cookie' }, 'x'.repeat(500000))
  send(200, { Server: 'app', 'Set-Cookie': 'own=1' }, JSON.stringify({ url, headers, task }))
}).listen(PORT, '127.0.0.1')
new (require(process.argv[1]).Server)(server).on('connection', (socket) => socket.on('who', (reply) => reply(task)))`
const task = {
  command: [process.execPath, '-e', program, require.resolve('socket.io')],
  health: { tcp: {}, timeoutMs: 60_000, startPeriodMs: 120_000, startIntervalMs: 100 },
}

const authority = selfSigned('IP:127.0.0.1')
process.env.NODE_EXTRA_CA_CERTS = join(t.testdir({ 'ca.pem': authority }), 'ca.pem')
async function secureAuth(key: string) {
  const server = createSecureServer({ key, cert: key }, (_request, response) => response.end()).unref()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { url: `https://127.0.0.1:${(server.address() as AddressInfo).port}` }
}

const [near, far, httpPort] = ['127.0.29.1', '127.0.29.2', await freePort()]
const httpsPort = await freePort()
const shared = { httpPort, httpsPort, logger: silentLogger }
const a = await createPeer({ ...shared, name: 'a', listen: `${near}:0`, publishAddress: near })
const b = await createPeer({ ...shared, name: 'b', listen: `${far}:0`, publishAddress: far, join: await a.invite('worker') })
t.teardown(async () => {
  for (const peer of [b, a]) await peer.stop({ timeoutMs: 0 })
})

const url = (host: string, path = '/') => `http://${host}:${httpPort}${path}`
const request = (host: string, path = '/', headers = {}, more = {}) => get(far, url(host), { path, headers, ...more })
const basic = (credentials: string) => ({ authorization: `Basic ${Buffer.from(credentials).toString('base64')}` })
/** The password of each is `pässword`. The hashes are those of crypt(3) and `openssl passwd`. */
const users = `
bcrypt:$2y$05$abcdefghijklmnopqrstuucZGbUxuMlEqps0qcu2pjhO7vaatQZIC
apr1:$apr1$12345678$MxNyyL5tzVx/mu2DW7PX1/
sha:{SHA}I7dElEdfX4dJgLdnbVEeI9iG2mQ=`

await a.secrets.create({ name: 'users', data: users })
const pem = selfSigned('DNS:two.test,DNS:old.test')
await a.secrets.create({ name: 'pem', data: pem })
const forwardAuth = { url: 'http://web/verify', responseHeaders: ['X-User', 'X-Groups'] }
const routes: Route[] = [
  { host: far, sticky: true },
  { host: 'sticky.test', sticky: { cookie: 'pin', sameSite: 'lax', maxAgeMs: 60_000 } },
  { host: 'site.test' },
  { host: 'site.test', path: '/admin', basicAuth: { secret: 'users' } },
  { host: 'site.test', path: '/admin/public' },
  {
    host: 'basic.test',
    basicAuth: { secret: 'users', userHeader: 'X-User', removeHeader: true },
    cors: { origins: ['http://app.test'], methods: ['PUT'] },
  },
  { host: 'lists.test', allow: ['127.0.30.0/24'], deny: ['127.0.30.9'] },
  { host: 'sso.test', forwardAuth },
  { host: 'private.test', forwardAuth: await secureAuth(authority) },
  { host: 'stranger.test', forwardAuth: await secureAuth(selfSigned('IP:127.0.0.1')) },
  { host: 'lost.test', forwardAuth: { url: 'http://nobody/verify' } },
  { host: 'outer.test', forwardAuth: { url: `http://${far}:${httpPort}/verify` } },
  { host: '*.moved.test', redirectTo: 'www.moved.test', responseHeaders: { 'X-Frame-Options': 'DENY' } },
  { host: 'headers.test', requestHeaders: { 'X-Key': 'hush', 'X-Debug': '' }, responseHeaders: { Server: '', 'X-A': 'b' } },
  { host: 'two.test', tls: { secret: 'pem' }, forwardAuth, sticky: { cookie: 'pin' }, compress: true },
  { host: 'near.test', preferLocal: true },
  { host: 'old.test', tls: { secret: 'pem' }, http2: false },
  { host: 'small.test', compress: true },
  { host: 'slow.test', timeouts: { responseMs: 50 } },
]
await deploy(a, {
  name: 'web',
  task,
  routes,
  mode: { replicas: 3 },
  // Peers on one host can choose the same port, and the task that loses would be replaced on the other node.
  placement: { maxPerNode: 2 },
  update: { monitorMs: 0, parallelism: 0, order: 'start-first' },
})
const seenTasks = new Set<string>()
for (const node of [near, far]) {
  seenTasks.clear()
  await eventually('all tasks answer', async () => {
    const responses = await Promise.all([1, 2, 3, 4].map(() => get(node, url('sticky.test')).catch(() => undefined)))
    for (const response of responses) if (response?.status === 200) seenTasks.add(response.seen.task)
    return seenTasks.size === 3
  })
}

/** The status of a WebSocket's handshake. */
function upgrade(host: string, options: WebSocket.ClientOptions = {}): Promise<number | undefined> {
  const headers = { ...options.headers, host }
  const socket = new WebSocket(`ws://${far}:${httpPort}/socket.io/?EIO=4&transport=websocket`, { ...options, headers })
  return new Promise<number | undefined>((resolve) => {
    socket.on('open', () => resolve(101)).on('error', () => resolve(undefined))
    socket.on('unexpected-response', (_request, response) => resolve(response.statusCode))
  }).finally(() => socket.terminate())
}

t.test('a route that prefers local tasks uses only those of the node that is asked', async (t) => {
  const { items } = await a.tasks.list({ service: 'web' })
  for (const [address, peer] of [
    [near, a],
    [far, b],
  ] as const) {
    const own = items.filter(({ node }) => node === peer.id).map(({ id }) => id)
    for (let round = 0; round < 10; round++) t.ok(own.includes((await get(address, url('near.test'))).seen.task))
  }
})

t.test(
  'a host with HTTP/2 turned off negotiates HTTP/1.1, and is not served on an HTTP/2 connection of another host',
  async (t) => {
    const tls = (servername: string) => ({ host: far, port: httpsPort, servername, ca: pem, ALPNProtocols: ['h2', 'http/1.1'] })
    for (const [host, protocol] of Object.entries({ 'old.test': 'http/1.1', 'two.test': 'h2' })) {
      const socket = connectTls(tls(host))
      await once(socket, 'secureConnect')
      t.equal(socket.alpnProtocol, protocol)
      socket.destroy()
    }
    t.equal((await get(far, `https://old.test:${httpsPort}/`, { ca: pem })).status, 200)
    const session = connectHttp2(`https://${far}:${httpsPort}`, { createConnection: () => connectTls(tls('two.test')) })
    t.teardown(() => session.destroy())
    const [head] = await once(session.request({ ':authority': 'old.test' }).resume(), 'response')
    t.equal(head[':status'], 421)
  },
)

t.test('git 2.39 is sent to HTTP/1.1 before it pushes, and other clients are not', async (t) => {
  const createConnection = () =>
    connectTls({ host: far, port: httpsPort, servername: 'two.test', ca: pem, ALPNProtocols: ['h2'] })
  const session = connectHttp2(`https://two.test:${httpsPort}`, { createConnection })
  t.teardown(() => session.destroy())
  const push = { ':path': '/a.git/info/refs?service=git-receive-pack', 'user-agent': 'git/2.39.5', cookie: 'session=good' }
  const outcome = (more: object) =>
    once(session.request({ ...push, ...more }).resume(), 'response').then(([head]) => head[':status'], String)
  t.match(await outcome({}), /HTTP_1_1_REQUIRED/)
  t.equal(await outcome({ 'user-agent': 'git/2.47.3' }), 200)
  t.equal(await outcome({ ':path': '/a.git/info/refs?service=git-upload-pack' }), 200)
  t.equal(await outcome({ 'x-forwarded-for': '192.0.2.1' }), 200)
})

t.test('socket.io works on three replicas with the defaults of its server and its client', async (t) => {
  const { io } = require('socket.io-client')
  for (let round = 0; round < 8; round++) {
    const client = io(url(far))
    const faults: unknown[] = []
    client.on('connect_error', (error: unknown) => faults.push(error)).on('disconnect', (reason: unknown) => faults.push(reason))
    const upgraded = once(client.io.engine, 'upgrade')
    const first = await client.emitWithAck('who')
    await upgraded
    t.same([await client.emitWithAck('who'), faults], [first, []])
    client.close()
  }
})

t.test(
  'a rate limit applies before authentication, covers other spellings of the path, and keeps its counts through updates',
  async (t) => {
    const [host, origin] = ['rate.test', 'http://app.test']
    const login = (requests: number): Route => ({
      host,
      path: '/login',
      rateLimit: { requests, periodMs: 86_400_000 },
      basicAuth: { secret: 'users' },
      cors: { origins: [origin], expose: ['X-A'] },
    })
    await a.services.create({ name: 'rate', task, routes: [{ host }], mode: { replicas: 0 } })
    t.teardown(() => a.services.remove('rate'))
    // `mark` is a new host, whose redirect shows that the proxy has received this update.
    const setLimit = async (requests: number, mark: string) => {
      const routes = [{ host: mark, redirectTo: host }, { host }, login(requests)]
      await a.services.update('rate', (spec) => ({ ...spec, routes, task: { ...task, env: { mark } } }))
      await eventually('the node has the update', async () => (await request(mark)).status === 308)
    }
    await setLimit(2, 'first.test')
    for (const status of [401, 401, 429]) t.equal((await request(host, '/login')).status, status)
    await setLimit(2, 'second.test')
    t.match(await request(host, '/login', { origin }), {
      status: 429,
      headers: {
        'retry-after': /^\d{5}$/,
        'access-control-allow-origin': origin,
        'access-control-expose-headers': 'X-A, Retry-After',
      },
    })
    t.equal((await request(host, '//LOGIN')).status, 429)
    t.equal(
      (await request(host, '/login', { origin, 'access-control-request-method': 'PUT' }, { method: 'OPTIONS' })).status,
      200,
    )
    t.match(JSON.stringify(await a.why(url(host, '/login'), { address: far })), '2 in 86400 s, and 2 at once')
    await setLimit(3, 'third.test')
    t.equal((await request(host, '/login')).status, 401, 'a changed limit resets the count')
  },
)

t.test('basic auth takes bcrypt, apr1 and SHA-1, and tells the task only the checked user', async (t) => {
  const rejected = await request('basic.test')
  t.match(rejected, { status: 401, headers: { 'www-authenticate': /^Basic realm="restricted"/ } })
  for (const user of ['bcrypt', 'apr1', 'sha']) {
    const { seen } = await request('basic.test', '/', { ...basic(`${user}:pässword`), 'x-user': 'root', x_user: 'root' })
    t.same([seen.headers['x-user'], seen.headers.x_user, seen.headers.authorization], [user, undefined, undefined])
    t.equal((await request('basic.test', '/', basic(`${user}:password`))).status, 401)
  }
  for (const wrong of ['nobody:pässword', ':pässword', 'bcrypt', 'constructor:'])
    t.equal((await request('basic.test', '/', basic(wrong))).status, 401, wrong)
  t.same([await upgrade('basic.test'), await upgrade('basic.test', { headers: basic('sha:pässword') })], [401, 101])
  const preflight = await request(
    'basic.test',
    '/',
    { origin: 'http://app.test', 'access-control-request-method': 'PUT' },
    { method: 'OPTIONS' },
  )
  t.match(preflight, { status: 200, body: /^$/, headers: { 'access-control-allow-origin': 'http://app.test' } })
  t.equal((await request('basic.test', '/', { origin: 'http://other.test' })).headers['access-control-allow-origin'], undefined)
})

t.test('no other spelling of a protected path reaches the task through an unprotected route', async (t) => {
  const spellings = [
    '/admin',
    '/ADMIN/x',
    '//admin',
    '/%61dmin',
    '/admin;x',
    '/admin.json',
    '/admin%2Fx',
    '/\\admin',
    '/%2561dmin',
  ]
  for (const path of [...spellings, '/x/..%2Fadmin', '/;/admin', '/admin/public/%252e%252e/x'])
    t.equal((await request('site.test', path)).status, 401, path)
  for (const path of ['/', '/administrator', '/x/admin', '/admin/public/x'])
    t.equal((await request('site.test', path)).status, 200, path)
  t.equal((await request('site.test', '/ADMIN', basic('sha:pässword'))).seen.url, '/ADMIN')
  t.equal((await request('site.test', '/', { 'x-original-url': '/admin' })).seen.headers['x-original-url'], undefined)
})

t.test('allow and deny lists use the address of the connection, not X-Forwarded-For', async (t) => {
  const from = async (localAddress: string) =>
    (await request('lists.test', '/', { 'x-forwarded-for': '127.0.30.1' }, { localAddress })).status
  t.same([await from('127.0.30.1'), await from('127.0.30.9'), await from('127.0.31.1')], [200, 403, 403])
  t.same([await upgrade('lists.test'), await upgrade('lists.test', { localAddress: '127.0.30.1' })], [403, 101])
})

t.test('forward auth relays a denial to the client and the user to the task, and fails closed', async (t) => {
  const claims = { 'x-user': 'root', 'x-groups': 'admins', 'x-forwarded-uri': '/public', 'x-original-url': '/public' }
  const rejected = await get(far, url('sso.test', '/a?b'), { method: 'POST', headers: claims }, 'body')
  t.match(rejected, { status: 302, body: 'log in', headers: { location: '/login' } })
  const authRequestHeaders = JSON.parse(String(rejected.headers['x-seen']))
  t.match(authRequestHeaders, { 'x-forwarded-uri': '/a?b', 'x-forwarded-method': 'POST', 'x-forwarded-host': 'sso.test' })
  t.same(
    [authRequestHeaders['x-user'], authRequestHeaders['x-original-url'], authRequestHeaders['content-length']],
    [undefined, undefined, undefined],
  )
  const headers = { ...claims, cookie: 'session=good' }
  const { seen } = await get(far, url('sso.test'), { method: 'POST', headers }, 'body')
  t.same([seen.headers['x-user'], seen.headers['x-groups'], seen.headers['content-length']], ['ann', undefined, '4'])
  t.same([await upgrade('sso.test'), await upgrade('sso.test', { headers })], [302, 101])
  t.same([(await request('outer.test')).status, (await request('outer.test', '/', headers)).status], [302, 200])
  t.same([(await request('private.test')).status, (await request('stranger.test')).status], [200, 503])
  t.equal((await request('lost.test', '/', headers)).status, 503)
  t.match((await a.why(url('lost.test'), { address: far })).broken, { step: 'option', text: /no service has that name/ })
  t.equal((await a.why(url('sso.test'), { address: far })).broken, undefined)
})

t.test('a host is redirected, headers are replaced, and a slow task gives 504', async (t) => {
  const location = url('www.moved.test', '//a?b')
  t.match(await request('old.moved.test', '//a?b'), { status: 308, headers: { location, 'x-frame-options': 'DENY' } })
  t.equal((await request('www.moved.test')).status, 200)
  const { seen, headers } = await request('headers.test', '/', { 'x-key': 'mine', x_debug: '1', connection: 'x-key' })
  t.same([seen.headers['x-key'], seen.headers.x_debug, headers.server, headers['x-a']], ['hush', undefined, undefined, 'b'])
  t.equal((await request('slow.test', '/slow')).status, 504)
})

t.test('compression skips ranges and event streams, and does not buffer streamed chunks', async (t) => {
  const open = (path: string, headers: Record<string, string>) => {
    const { request, response } = begin(far, url('small.test', path), { headers })
    t.teardown(() => request.destroy())
    request.end()
    return response
  }
  for (const [coding, decode] of [
    ['gzip', gunzipSync],
    ['br', brotliDecompressSync],
  ] as const) {
    const response = await open('/text', { 'accept-encoding': `gzip, ${coding}` })
    t.match(response.headers, { 'content-encoding': coding, etag: 'W/"1"', vary: 'Cookie, Accept-Encoding' })
    t.equal(decode(await buffer(response)).length, 500_000)
  }
  const gzip = { 'accept-encoding': 'gzip' }
  for (const response of [
    await open('/text', {}),
    await open('/text', { ...gzip, range: 'bytes=0-1999' }),
    await open('/events', gzip),
  ])
    t.equal(response.on('error', () => undefined).headers['content-encoding'], undefined)
  const lines = (await open('/lines', gzip)).on('error', () => undefined)
  t.equal(String((await once(lines.pipe(createGunzip()), 'data'))[0]), 'first')
})

t.test('options act on HTTP/2 alike, and gRPC is not compressed', async (t) => {
  const session = connectHttp2(`https://${far}:${httpsPort}`, { ca: pem, servername: 'two.test' })
  t.teardown(() => session.destroy())
  const post = async (path: string, cookie: string[]) => {
    const stream = session.request({
      ':method': 'POST',
      ':authority': 'two.test',
      ':path': path,
      'accept-encoding': 'gzip',
      cookie,
    })
    const [[headers], body] = await Promise.all([once(stream.end('body'), 'response'), buffer(stream)])
    return { headers, body }
  }
  t.match((await post('/text', ['a=b'])).headers, { ':status': 302, location: '/login' })
  const first = await post('/text', ['session=good'])
  t.equal(gunzipSync(first.body).length, 500_000)
  const [pin = ''] = first.headers['set-cookie']
  t.match(pin, /; Secure$/)
  const { headers } = await post('/grpc', [pin.split(';')[0], 'session=good'])
  t.same([headers[':status'], headers['content-encoding'], headers['set-cookie']], [200, undefined, undefined])
})

t.test('a basic auth secret is validated, cannot be removed while in use, and is rotated without replacing tasks', async (t) => {
  const useSecret = (secret: string) =>
    a.services.update('web', (spec) => ({
      ...spec,
      routes: routes.map((route) => (route.basicAuth ? { ...route, basicAuth: { secret } } : route)),
    }))
  const taskIds = async () =>
    (await a.tasks.list({ service: 'web' })).items.flatMap(({ id, desired }) => (desired === 'running' ? id : []))
  const before = await taskIds()
  await a.secrets.create({ name: 'plain', data: 'ann:hunter2' })
  await t.rejects(useSecret('plain'), /^(?!.*hunter2).*in secret plain, entry 1 is not user:hash/)
  await t.rejects(useSecret('missing'), { code: 'ERR_SKEIN_NOT_FOUND' })
  await t.rejects(a.secrets.remove('users'), { code: 'ERR_SKEIN_PRECONDITION' })
  await a.secrets.create({ name: 'fewer', data: users.replace(/^sha:.*$/m, '') })
  await useSecret('fewer')
  await eventually(
    'the removed user is refused',
    async () => (await request('basic.test', '/', basic('sha:pässword'))).status === 401,
  )
  t.ok(seenTasks.has((await request('basic.test', '/', basic('apr1:pässword'))).seen.task))
  t.same(await taskIds(), before)
  await a.secrets.remove('users')
})

t.test("a stack's plan and deploy make the secret for the users in a label", async (t) => {
  const labels = {
    'traefik.http.routers.r.rule': 'Host(`label.test`)',
    'traefik.http.routers.r.middlewares': 'gate',
    'traefik.http.middlewares.gate.basicauth.users': /^sha:.*$/m.exec(users)?.[0],
  }
  const stack = { name: 's', text: JSON.stringify({ services: { app: { command: 'true', deploy: { replicas: 0, labels } } } }) }
  await t.resolves(a.stacks.plan(stack))
  await a.stacks.deploy(stack)
  await t.resolves(eventually('the route requires authentication', async () => (await request('label.test')).status === 401))
})

t.test('forward auth in a namespace can use only its own services, and viewers see no hashes or tokens', async (t) => {
  await a.namespaces.create({ name: 'shop', allow: ['process'], hosts: ['shop.test'] })
  const shop = a.namespace('shop')
  const labels = { 'traefik.http.middlewares.m.basicAuth.users': 'hush' }
  const spec = (route: Route) => ({ name: 'app', labels, task, mode: { replicas: 0 }, routes: [{ host: 'shop.test', ...route }] })
  await t.rejects(shop.services.create(spec({ forwardAuth: { url: url(far, '/verify') } })), /may ask only its own services/)
  await t.rejects(shop.services.create(spec({ basicAuth: { secret: 'fewer' } })), { code: 'ERR_SKEIN_NOT_FOUND' })
  await shop.services.create(spec({ forwardAuth, requestHeaders: { 'X-Key': 'hush' } }))
  const response = await eventually('the route exists', () => request('shop.test').then((each) => each.status !== 404 && each))
  t.match(response, { status: 503, body: /cannot be authorized/ }, 'the service web of default is not asked')
  const viewer = await connect((await a.access.create({ name: 'eye', role: 'viewer', namespace: 'shop' })).key)
  t.teardown(() => viewer.stop())
  t.match(JSON.stringify(await viewer.services.get('app')), /^(?!.*hush).*X-Key/)
})

t.test('a cookie keeps a client with its task on every node, and follows a rollout', async (t) => {
  const first = await request('sticky.test')
  t.match(first.headers['set-cookie'], ['own=1', /^pin=\w{16}; Path=\/; Max-Age=60; HttpOnly; SameSite=Lax$/])
  const cookie = `pin=stale; a=b; ${first.headers['set-cookie']?.[1]?.split(';')[0]}`
  for (let round = 0; round < 10; round++) {
    const again = await get(round % 2 ? near : far, url('sticky.test'), { headers: { cookie } })
    t.same([again.seen.task, again.headers['set-cookie']], [first.seen.task, ['own=1']])
  }
  await a.services.update('web', (spec) => ({ ...spec, mode: { replicas: 1 }, task: { ...task, env: { V: '2' } } }))
  const moved = await eventually('the client moves', async () => {
    const response = await request('sticky.test', '/', { cookie })
    if (response.status !== 200) t.fail(`a request got ${response.status}`)
    return response.seen.task !== first.seen.task && response
  })
  t.match(moved.headers['set-cookie']?.[1], /^pin=/)
  await converged(a, 'web')
})
