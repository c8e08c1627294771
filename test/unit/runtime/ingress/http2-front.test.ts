/**
 * Tests the HTTP/2 limits of the proxy's frontend. The handler never responds to `/open`, and sends 3 MB for `/large` without
 * ending the response.
 */
import { once } from 'node:events'
import { connect, constants, type OutgoingHttpHeaders } from 'node:http2'
import { type AddressInfo, connect as connectTcp } from 'node:net'
import t, { type Test } from 'tap'
import { bindTcp } from '../../../../lib/runtime/ingress/bind.js'
import { IngressCounters } from '../../../../lib/runtime/ingress/proxy/counters.js'
import { type FrontDeps, HttpFrontend } from '../../../../lib/runtime/ingress/proxy/http/frontend.js'
import { httpLimits } from '../../../../lib/runtime/ingress/proxy/http/limits.js'
import { ignoreError } from '../../../../lib/runtime/ingress/proxy/splice.js'

async function start(t: Test, limits: Partial<typeof httpLimits> = {}) {
  const [counters, served] = [new IngressCounters(), { count: 0 }]
  const serve: FrontDeps['serve'] = (downstream) => {
    served.count++
    if (downstream.head.url === '/open') return
    downstream.writeHead(200, undefined, ['Date', 'a', 'Date', 'b', 'Connection', 'close'])
    if (downstream.head.url === '/large') downstream.write(Buffer.alloc(3_000_000))
    else downstream.end([])
  }
  const deps = {
    counters,
    serve,
    certificateFor: () => undefined,
    certificateAt: () => undefined,
    offersHttp2: () => true,
    isTrusted: () => false,
  }
  const front = new HttpFrontend(deps, { ...httpLimits, ...limits })
  const server = await bindTcp({ port: 0, protocol: 'tcp', address: '127.0.0.1' })
  server.on('connection', (socket) => void front.accept(socket.on('error', ignoreError), 'http'))
  const { port } = server.address() as AddressInfo
  const session = connect(`http://127.0.0.1:${port}`).on('error', ignoreError)
  t.teardown(() => {
    session.destroy()
    server.close()
  })
  const status = (fields: OutgoingHttpHeaders = {}) =>
    once(session.request(fields).on('error', ignoreError).resume(), 'response').then(([head]) => head[':status'], String)
  return { counters, served, session, status, port }
}

t.test('oversized headers are refused, and the connection stays usable', async (t) => {
  const { status, served } = await start(t)
  t.equal(await status({ cookie: Array.from({ length: 400 }, (_, index) => `c${index}=1`) }), 200)
  t.equal(await status({ big: 'x'.repeat(17_000) }), 431)
  t.match(await status({ big: 'x'.repeat(40_000) }), /ENHANCE_YOUR_CALM/)
  t.equal(await status({ ':method': 'connect' }), 405)
  t.equal(await status(), 200)
  t.equal(served.count, 2)
})

t.test('a client that resets stream after stream is dropped', async (t) => {
  const { session, status, counters, served } = await start(t, { resets: 5, resetsPerSecond: 0 })
  for (let round = 0; round < 100 && !session.destroyed; round++) {
    const stream = session.request({ ':path': '/open' }).on('error', ignoreError)
    await status()
    stream.close(constants.NGHTTP2_CANCEL)
  }
  t.has(counters.metrics(), { skein_ingress_reset_floods_total: 1 })
  t.ok(served.count <= 14)
})

t.test('a client that ignores the limit on streams is dropped', async (t) => {
  const { port, served } = await start(t, { streams: 10 })
  const frame = (type: number, flags: number, id: number, payload = Buffer.alloc(0)) =>
    Buffer.concat([Buffer.of(0, 0, payload.length, type, flags, 0, 0, id >> 8, id & 0xff), payload])
  // The HPACK encoding of `GET http://a/open`. Frame type 4 is SETTINGS, and type 1 with flags 5 is a complete HEADERS request.
  const head = Buffer.from('\x82\x86\x04\x05/open\x01\x01a', 'latin1')
  const socket = connectTcp(port, '127.0.0.1').on('error', ignoreError)
  socket.write(Buffer.concat([Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'), frame(4, 0, 0)]))
  await once(socket, 'data')
  socket.write(Buffer.concat(Array.from({ length: 1_000 }, (_, index) => frame(1, 5, 2 * index + 1, head))))
  await new Promise((resolve) => socket.on('close', resolve))
  t.ok(served.count <= 10)
})

t.test('a client that abandons large responses gets GOAWAY before its session is out of memory', async (t) => {
  const { session } = await start(t)
  const goaway = once(session, 'goaway')
  for (let round = 0; round < 3; round++) {
    const stream = session.request({ ':path': '/large' }).on('error', ignoreError)
    await once(stream, 'response')
    stream.close(constants.NGHTTP2_CANCEL)
  }
  t.equal((await goaway)[0], constants.NGHTTP2_NO_ERROR)
})

t.test('an idle client gets GOAWAY', async (t) => {
  const { session, status } = await start(t, { keepAliveMs: 20 })
  const goaway = once(session, 'goaway')
  t.equal(await status(), 200)
  t.equal((await goaway)[0], constants.NGHTTP2_NO_ERROR)
})
