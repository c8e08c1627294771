/**
 * Tests HTTP/2, gRPC, trusted proxies and access logs. The tasks run on the node `near`. The node `far` reaches them through a
 * tunnel, and trusts `balancer` as a proxy. A response's `seen` is the request as the task received it.
 *
 * The service `shy` aborts the first TIMES requests for /HOW/TIMES/BYTES after BYTES of their body, and counts attempts in the
 * header `seen`. `refuse` (REFUSED_STREAM), `goaway` and `calm` (GOAWAYs) guarantee that the request was not processed, so the
 * proxy retries it up to four times. After `accepted` (a GOAWAY that covers the stream), `reset` or `cut` (a closed connection)
 * it must not retry.
 */
import { once } from 'node:events'
import { type ClientHttp2Session, connect as connectHttp2, type OutgoingHttpHeaders } from 'node:http2'
import { createRequire } from 'node:module'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { connect as connectTls } from 'node:tls'
import { Client, credentials, Metadata, type ServiceError } from '@grpc/grpc-js'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { createPeer, type LogLine } from '../../../../lib/index.js'
import { parseProxyHeader, proxyHeader } from '../../../../lib/runtime/ingress/proxy/proxy-protocol.js'
import { eventually } from '../../../support/engine.js'
import { freePort } from '../../../support/ports.js'
import { deploy } from '../../../support/reach.js'
import { selfSigned } from '../../../support/self-signed.js'
import { get, webTask } from '../../../support/web.js'
import { refusingTask } from '../../features/stacks/refusing-task.js'

if (process.platform !== 'linux') {
  t.plan(0, 'needs loopback addresses other than 127.0.0.1')
  process.exit()
}
t.setTimeout(600_000)

/** A gRPC server with one method of each kind. Its messages are plain bytes. */
const grpcServer = `
const grpc = require(process.argv[1]), same = (bytes) => bytes, server = new grpc.Server()
const add = (name, type, handle) => server.register('/t/' + name, handle, same, same, type)
add('unary', 'unary', ({ request, metadata }, done) => String(request) === 'fail' ? done({ code: 5, details: 'no such thing' }) : done(null, request, metadata))
add('download', 'serverStream', (call) => { for (const byte of call.request) call.write(Buffer.alloc(100000, byte)); call.end() })
add('upload', 'clientStream', (call, done) => call.toArray().then((all) => done(null, Buffer.concat(all)), () => {}))
add('talk', 'bidi', (call) => call.on('data', (bytes) => String(bytes) === 'bye' ? call.end() : call.write(bytes)))
server.bindAsync('127.0.0.1:' + process.env.PORT, grpc.ServerCredentials.createInsecure(), () => {})`
const echoServer = `require('net').createServer((socket) => socket.on('error', () => {}).pipe(socket)).listen(process.env.PORT, '127.0.0.1')`

const [near, far, balancer] = ['127.0.30.1', '127.0.30.2', '127.0.30.9']
const [httpPort, httpsPort, published] = [await freePort(), await freePort(), await freePort()]
const warnings: string[] = []
const logger = { ...silentLogger, warn: (_fields: object, message: string) => void warnings.push(message) }
const shared = { httpPort, httpsPort, logger, monitoring: { listen: '127.0.0.1:0' } }
const a = await createPeer({ ...shared, name: 'a', listen: `${near}:0` })
const b = await createPeer({
  ...shared,
  name: 'b',
  listen: `${far}:0`,
  join: await a.invite('worker'),
  trustedProxies: [`${balancer}/32`],
})
t.teardown(async () => {
  for (const peer of [b, a]) await peer.stop({ timeoutMs: 0 })
})

const ca = selfSigned('DNS:safe.test,DNS:rpc.test')
const tls = { secret: 'pem' }
const common = { placement: { constraints: [`node.id == ${a.id}`] }, update: { monitorMs: 200 } }
const grpcTask = { command: [process.execPath, '-e', grpcServer, createRequire(import.meta.url).resolve('@grpc/grpc-js')] }
await a.secrets.create({ name: 'pem', data: ca })
await Promise.all([
  deploy(a, {
    ...common,
    name: 'shy',
    task: refusingTask,
    routes: [
      { host: 'shy.test', h2c: true },
      { host: 'rate.test', h2c: true, rateLimit: { requests: 1, periodMs: 86_400_000 } },
    ],
  }),
  deploy(a, { ...common, name: 'web', task: webTask, routes: [{ host: 'web.test' }, { host: 'safe.test', tls }] }),
  deploy(a, { ...common, name: 'rpc', task: grpcTask, routes: [{ host: 'rpc.test', h2c: true, tls, redirect: false }] }),
  deploy(a, {
    ...common,
    name: 'echo',
    task: { command: [process.execPath, '-e', echoServer] },
    ports: [{ published, proxyProtocol: 'v2' }],
  }),
])

const web = (path = '/') => `http://web.test:${httpPort}${path}`
const same = (bytes: Buffer) => bytes

function secureSession(node: string): ClientHttp2Session {
  const createConnection = () =>
    connectTls({ host: node, port: httpsPort, servername: 'safe.test', ca, ALPNProtocols: ['h2', 'http/1.1'] })
  return connectHttp2('https://safe.test', { createConnection })
}

async function request(session: ClientHttp2Session, fields: OutgoingHttpHeaders, sent?: string) {
  const stream = session.request(fields, { endStream: sent === undefined })
  if (sent !== undefined) stream.end(sent)
  const [[headers], body] = await Promise.all([once(stream, 'response'), text(stream)])
  return { status: headers[':status'], headers, body, seen: body.startsWith('{') ? JSON.parse(body) : {} }
}

function grpcClient(node: string, host: string, scheme: 'http' | 'https'): Client {
  const options = { 'grpc.default_authority': host, 'grpc.ssl_target_name_override': host, 'grpc.enable_http_proxy': 0 }
  if (scheme === 'http') return new Client(`${node}:${httpPort}`, credentials.createInsecure(), options)
  return new Client(`${node}:${httpsPort}`, credentials.createSsl(Buffer.from(ca)), options)
}

function unary(client: Client, message: string, metadata = new Metadata()) {
  return new Promise<{ code: number; details: string; reply: string; trailers: Metadata }>((resolve) => {
    let reply = ''
    const keep = (_error: ServiceError | null, bytes?: Buffer) => {
      reply = String(bytes)
    }
    client
      .makeUnaryRequest('/t/unary', same, same, Buffer.from(message), metadata, keep)
      .on('status', ({ code, details, metadata: trailers }) => resolve({ code, details, reply, trailers }))
  })
}

/** Sends the bytes from this address, and returns all that arrives. */
async function sendFrom(localAddress: string, port: number, ...parts: (string | Buffer)[]): Promise<Buffer> {
  const chunks: Buffer[] = []
  const socket = connect({ host: far, port, localAddress }).on('error', () => undefined) // a refusal may end with a reset
  socket.on('data', (chunk: Buffer) => chunks.push(chunk)).end(Buffer.concat(parts.map((part) => Buffer.from(part))))
  await new Promise((resolve) => socket.on('close', resolve))
  return Buffer.concat(chunks)
}

for (const [node, scheme] of [
  [near, 'http'],
  [far, 'https'],
] as const) {
  await eventually('the route answers', () =>
    get(node, `https://safe.test:${httpsPort}/`, { ca }).then(
      ({ status }) => status === 200,
      () => false,
    ),
  )

  t.test(`${node} sends a refused stream again, and no other`, async (t) => {
    const session = connectHttp2(`http://${node}:${httpPort}`)
    t.teardown(() => session.destroy())
    const fields = (plan: string, method = 'POST') => ({
      ':authority': 'shy.test',
      ':method': method,
      ':path': `/${plan}/${method}${node}`,
    })
    await eventually('the route answers', async () => (await request(session, fields('none/0/0'), '')).status === 200)
    const long = Array.from({ length: 200_000 }, (_, at) => at).join()
    for (const how of ['refuse', 'goaway', 'calm']) {
      for (const [times, bytes, sent] of [
        [1, 0, undefined],
        [1, 0, ''],
        [4, 2, 'ab'],
        [2, 0, long],
        [2, 200_000, long],
      ] as const) {
        const { status, headers, body } = await request(
          session,
          fields(`${how}/${times}/${bytes}`, sent === undefined ? 'GET' : 'POST'),
          sent,
        )
        t.same(
          [status, headers.seen, body === (sent ?? '')],
          [200, times + 1, true],
          `${how} ${times} times after ${bytes} bytes`,
        )
      }
      const open = session.request(fields(`${how}/1/3`))
      open.write('one')
      await once(open, 'response')
      t.equal(await text(open.end('two')), 'onetwo', 'a call that still sends')
    }
    const plain = await get(node, `http://shy.test:${httpPort}/goaway/2/2/${node}`, { method: 'POST' }, 'ab')
    t.match(plain, { status: 200, body: 'ab' }, 'a client of HTTP/1.1')
    for (const plan of ['accepted/1/2', 'reset/1/2', 'cut/1/2', 'refuse/5/2'])
      t.equal((await request(session, fields(plan), 'ab')).status, 502, plan)
    t.equal(
      (await request(session, fields(`refuse/1/${long.length}`), long)).status,
      502,
      'a body that outgrew the retry buffer is not retried',
    )
  })

  t.test(`${node} serves HTTP/2 from a task of HTTP/1.1`, async (t) => {
    const session = secureSession(node)
    t.teardown(() => session.destroy())
    const { headers, seen } = await request(session, { ':path': '/a?b', cookie: ['x=1', 'y=2'], 'x-forwarded-for': '192.0.2.1' })
    t.same(headers['set-cookie'], ['a=1', 'b=2'])
    t.match(seen, { url: '/a?b', headers: { host: 'safe.test', cookie: 'x=1; y=2', 'x-forwarded-proto': 'https' } })
    t.notMatch(seen.headers['x-forwarded-for'], '192.0.2.1')
    t.equal(seen.headers['x-request-id'], headers['x-request-id'])
    const large = 'x'.repeat(3_000_000)
    t.ok((await request(session, { ':method': 'POST', ':path': '/echo' }, large)).body === large)
    t.match(await request(session, { ':method': 'POST', ':path': '/echo' }, ''), { status: 200, body: /^$/ }, 'an empty body')
    t.match(await request(session, { ':method': 'HEAD' }), { status: 200, body: /^$/ })
    t.equal((await request(session, { ':authority': 'web.test' })).seen.headers.host, 'web.test', 'each stream has its own route')
    t.equal((await request(session, { ':authority': 'elsewhere.test' })).status, 421)
    t.equal((await request(session, { ':authority': 'web.test', host: 'safe.test' })).status, 400)

    const open = session.request({ ':method': 'POST', ':path': '/echo' })
    open.write('before ')
    t.equal((await request(session, { ':path': '/drop' })).status, 502)
    await t.rejects(request(session, { ':path': '/cut' }), /NGHTTP2_INTERNAL_ERROR/)
    t.equal(await text(open.end('after')), 'before after', 'the failure of a stream leaves the others alone')
  })

  t.test(`${node} passes all four kinds of gRPC calls over ${scheme}`, async (t) => {
    const client = grpcClient(node, 'rpc.test', scheme)
    t.teardown(() => client.close())
    await eventually('the server listens', async () => (await unary(client, '')).code === 0)
    const metadata = new Metadata()
    metadata.set('trace-bin', Buffer.of(0, 255))
    const response = await unary(client, 'hello', metadata)
    t.same([response.reply, response.trailers.get('trace-bin')], ['hello', [Buffer.of(0, 255)]])
    t.match(await unary(client, 'fail'), { code: 5, details: 'no such thing' })
    const parts = await client.makeServerStreamRequest('/t/download', same, same, Buffer.from('abcdefghij')).toArray()
    t.equal(parts.map((part: Buffer) => part.toString('latin1', 99_999)).join(''), 'abcdefghij')
    for (const letters of ['abc', '']) {
      const joined = await new Promise((resolve) => {
        const upload = client.makeClientStreamRequest('/t/upload', same, same, (error, bytes) => resolve(error ?? String(bytes)))
        for (const letter of letters) upload.write(Buffer.from(letter))
        upload.end()
      })
      t.equal(joined, letters)
    }
    const talk = client.makeBidiStreamRequest('/t/talk', same, same)
    for (const word of ['one', 'two']) {
      talk.write(Buffer.from(word))
      t.equal(String(await once(talk, 'data')), word)
    }
    talk.write(Buffer.from('bye'))
    t.match(await once(talk, 'status'), [{ code: 0 }], 'the server may end a call that the client keeps open')
  })
}

t.test('a refused stream does not count as an error of a canary', async (t) => {
  await a.services.update('shy', (spec) => ({
    ...spec,
    task: { ...refusingTask, env: { V: '2' } },
    update: { monitorMs: 600_000, canary: { percent: 50 } },
  }))
  const post = (plan: string, body = '') => get(near, `http://shy.test:${httpPort}/${plan}`, { method: 'POST' }, body)
  let round = 0
  const counts = await eventually('the canary has served', async () => {
    for (const name of [round++, round++]) await post(`refuse/1/1100000/${name}`, 'x'.repeat(1_100_000))
    for (const name of [round++, round++]) await post(`goaway/2/0/${name}`)
    const counted = (await a.services.get('shy')).rollout?.canary?.counts
    return counted !== undefined && counted.canary.requests > 1 && counted
  })
  t.same([counts.canary.errors, counts.old.errors], [0, 0])
})

t.test('a rate limit is per node, uses X-Forwarded-For only from trusted proxies, and returns a gRPC status', async (t) => {
  const from = async (node: string, localAddress: string, named: string) =>
    (await get(node, `http://rate.test:${httpPort}/none/0/0`, { localAddress, headers: { 'x-forwarded-for': named } })).status
  for (const node of [near, far])
    await eventually('the route exists', async () => (await from(node, '127.0.30.7', '').catch(() => 0)) === 429)
  // Columns: node, source address, X-Forwarded-For and expected status. Each client may send one request, and the two IPv6
  // addresses count as one client because they share a prefix.
  for (const [node, address, named, status] of [
    [far, balancer, '2001:db8::1', 200],
    [far, balancer, '2001:db8::2', 429],
    [far, balancer, '192.0.2.1', 200],
    [far, '127.0.30.8', '192.0.2.2', 200],
    [far, '127.0.30.8', '192.0.2.3', 429],
    [near, '127.0.30.8', '192.0.2.3', 200],
  ] as const)
    t.equal(await from(node, address, named), status, `${address} for ${named}`)
  await get(far, `http://rate.test:${httpPort}/none/0/0`)
  const client = grpcClient(far, 'rate.test', 'http')
  t.teardown(() => client.close())
  const { code, trailers } = await unary(client, 'x')
  t.match([code, trailers.getMap()], [8, { 'retry-after': /^\d+$/, 'grpc-retry-pushback-ms': /^\d+$/ }])
})

t.test("the proxy's own answer to a gRPC call is a gRPC status", async (t) => {
  const client = grpcClient(near, 'nobody.test', 'http')
  t.teardown(() => client.close())
  t.match(await unary(client, ''), { code: 12, details: 'no route matches this host and path' })
  const plain = grpcClient(near, 'safe.test', 'http')
  t.teardown(() => plain.close())
  t.match(await unary(plain, ''), { code: 12, details: 'the route redirects to https://safe.test' })
})

t.test('forwarded headers and the PROXY protocol are accepted only from a trusted proxy', async (t) => {
  const headers = { 'x-forwarded-for': '192.0.2.66, 198.51.100.7', 'x-forwarded-proto': 'https', 'x-forwarded-user': 'u' }
  const url = `http://safe.test:${httpPort}/`
  const { seen } = await get(far, url, { headers, localAddress: balancer })
  t.has(seen.headers, { ...headers, 'x-forwarded-for': `198.51.100.7, ${balancer}`, 'x-real-ip': '198.51.100.7' })
  t.equal((await get(far, url, { headers })).status, 308)
  t.equal((await get(near, url, { headers, localAddress: balancer })).status, 308)

  const request = 'GET / HTTP/1.1\r\nHost: web.test\r\nX-Forwarded-For: 192.0.2.66\r\nConnection: close\r\n\r\n'
  const ends = { source: { host: '2001:db8::7', port: 7 }, destination: { host: '2001:db8::1', port: 80 } }
  for (const version of ['v1', 'v2'] as const) {
    const header = proxyHeader(version, ends)
    t.match(String(await sendFrom(balancer, httpPort, header, request)), '"x-forwarded-for":"2001:db8::7"')
    t.match(String(await sendFrom(near, httpPort, header, request)), /^HTTP\/1.1 400/)
    const echoed = await sendFrom(balancer, published, header, 'hello')
    t.same(echoed, Buffer.concat([proxyHeader('v2', ends), Buffer.from('hello')]), 'the header reaches a task across a tunnel')
    t.match(parseProxyHeader(await sendFrom(near, published, header)), {
      ends: { source: { host: near }, destination: { port: published } },
    })
  }
  for (const port of [httpPort, published])
    t.equal((await sendFrom(balancer, port, 'PROXY TCP4 nonsense\r\n', request)).length, 0)
})

t.test('each request is written to the access log, and each failure logs a warning', async (t) => {
  const stop = new AbortController()
  const since = new Date()
  const followed: LogLine[] = []
  const following = (async () => {
    for await (const line of b.services.logs('web', { access: true, follow: true, since, signal: stop.signal }))
      followed.push(line)
  })().catch(() => undefined) // the abort below may end the stream with an error
  const headers = { authorization: 'Bearer hidden', cookie: 'a=hidden', 'user-agent': '"\x9b\\', 'x-request-id': 'mine-1' }
  const served = await get(near, web('/one?token=hidden'), { headers })
  const failed = await get(far, web('/drop'), { headers: { 'x-request-id': 'not "harmless"' } })
  const lines: LogLine[] = []
  for await (const line of b.services.logs('web', { access: true, tail: 2 })) lines.push(line)
  const { task } = served.seen
  t.match(lines, [
    { node: 'a', stream: 'stdout', task },
    { node: 'b', stream: 'stderr', task },
  ])
  t.match(
    lines.map((line) => JSON.parse(line.text)),
    [
      {
        status: 200,
        method: 'GET',
        host: 'web.test',
        path: /^\/one$/,
        id: 'mine-1',
        agent: '"\x9b\\',
        bytes: Buffer.byteLength(served.body),
      },
      { status: 502, id: failed.headers['x-request-id'], cause: /hang up|closed|ECONNRESET/ },
    ],
  )
  t.match(failed.headers['x-request-id'], /^[-\da-f]{36}$/)
  t.notMatch(lines[0]?.text, /hidden|[^ -~]/)
  await eventually('the follower has both lines', () => lines.every((line) => followed.some((each) => each.text === line.text)))
  stop.abort()
  await following
  t.match(
    warnings.join('\n'),
    `service web, task ${task}: the proxy answered 502 to request ${String(failed.headers['x-request-id'])}`,
  )

  const metrics = await eventually('the failures are counted', async () => {
    const all = await (await fetch(`http://${b.monitoring?.address}/metrics`)).text()
    return all.includes('skein_service_requests_total{service="web",status="502"} 2') && all
  })
  t.match(metrics, /^# TYPE skein_service_request_seconds histogram$/m)
  const count = /^skein_service_request_seconds_count\{service="web"\} (\d+)$/m.exec(metrics)?.[1]
  t.match(metrics, `skein_service_request_seconds_bucket{service="web",le="+Inf"} ${count}\n`)
})

t.test("a drain ends a task's gRPC streams with a status that clients retry", async (t) => {
  const client = grpcClient(far, 'rpc.test', 'http')
  t.teardown(() => client.close())
  const talk = client.makeBidiStreamRequest('/t/talk', same, same)
  talk.write(Buffer.from('one'))
  await once(talk, 'data')
  const failure = once(talk, 'error')
  await a.services.remove('rpc')
  t.match(await failure, [{ code: 14, details: 'the task is stopping' }])
})

t.test('a stopping peer sends GOAWAY, and finishes open streams', async (t) => {
  const session = secureSession(far)
  const open = session.request({ ':method': 'POST', ':path': '/echo' })
  await once(open, 'response')
  const stopped = b.stop()
  t.equal((await once(session, 'goaway'))[0], 0)
  t.equal(await text(open.end('last')), 'last')
  await stopped
})
