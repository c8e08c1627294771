/**
 * Tests that the HTTP proxy passes bytes unchanged or fails visibly, and that certificate and proxy failures are reported. The
 * task runs on the node `near`, so requests to `far` pass through a tunnel between the nodes.
 */
import { once } from 'node:events'
import { connect } from 'node:net'
import { connect as connectTls } from 'node:tls'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { findSafety } from '../../../../lib/features/problems/doctor/safety.js'
import { createPeer, type Peer, type Route } from '../../../../lib/index.js'
import { eventually } from '../../../support/engine.js'
import { freePort } from '../../../support/ports.js'
import { deploy } from '../../../support/reach.js'
import { selfSigned } from '../../../support/self-signed.js'
import { get } from '../../../support/web.js'

if (process.platform !== 'linux') {
  t.plan(0, 'needs loopback addresses other than 127.0.0.1')
  process.exit()
}
t.setTimeout(600_000)

/** `/raw?HEX` responds with those bytes and closes. Ordinary paths echo the request's headers, body and trailers. */
const server = `
const counts = { dropped: 0, pushed: 0 }
const serve = (request, response) => {
  const [path, hex] = request.url.split('?')
  if (path === '/raw') return request.socket.end(Buffer.from(hex, 'hex'), () => request.socket.destroy())
  if (path === '/reset') return request.socket.write('HTTP/1.0 200 OK\\r\\n\\r\\nhalf', () => setTimeout(() => request.socket.resetAndDestroy(), 50))
  if (path === '/counts') return response.end(JSON.stringify(counts))
  if (path === '/drop') return counts.dropped++, request.socket.destroy()
  if (path === '/unasked') response.writeContinue()
  if (path === '/event') return response.write('first')
  const push = () => (counts.pushed++, response.write(Buffer.alloc(1 << 20)))
  if (path === '/endless') return response.on('drain', push), push()
  if (path === '/many') return response.setHeader('X-N', Array.from({ length: 3000 }, String)).end()
  if (request.headers.expect && path !== '/deaf') response.writeContinue()
  request.toArray().then((body) => response.end(Buffer.from([...request.rawHeaders, ...body, ...request.rawTrailers].join('|'), 'latin1')), () => {})
}
require('http').createServer(serve).on('checkContinue', serve).listen(process.env.PORT, '127.0.0.1')`

const [near, far] = ['127.0.29.1', '127.0.29.2']
const [httpPort, httpsPort] = [await freePort(), await freePort()]
const warnings: string[] = []
const logger = {
  ...silentLogger,
  warn: (fields: object, message: string) => void warnings.push(message + JSON.stringify(fields)),
}
const shared = { httpPort, httpsPort, logger, monitoring: { listen: '127.0.0.1:0' } }
const a = await createPeer({ ...shared, name: 'a', listen: `${near}:0` })
const b = await createPeer({ ...shared, name: 'b', listen: `${far}:0`, join: await a.invite('worker') })
t.teardown(async () => {
  for (const peer of [b, a]) await peer.stop({ timeoutMs: 0 })
})

const routes: Route[] = [{ host: 'web.test' }, { host: 'web.test', path: '/small', bodyBytesMax: 1_000 }]
const addRoutes = (...more: Route[]) => a.services.update('web', (spec) => ({ ...spec, routes: [...routes, ...more] }))
const placement = { constraints: [`node.id == ${a.id}`] }
await deploy(a, { name: 'web', task: { command: [process.execPath, '-e', server] }, routes, placement })

const status = (node: string, url = `http://web.test:${httpPort}/`) => get(node, url).then((response) => response.status, String)
const monitor = (peer: Peer, path: string) => fetch(`http://${peer.monitoring?.address}${path}`)
/**
 * Adds `Connection: close`, because the server closes after a raw response. Otherwise the proxy might reuse that connection for
 * the next POST.
 */
const closing = (response: string) => response.replace(/^HTTP\/1.1 [2-5].*\r\n/m, '$&Connection: close\r\n')
const raw = (response: string) => `/raw?${Buffer.from(closing(response), 'latin1').toString('hex')}`
const head = (path: string, more = '') => `POST ${path} HTTP/1.1\r\nHost: web.test\r\nConnection: close\r\n${more}\r\n`
const post = (path: string, body: string) => head(path, `Content-Length: ${body.length}\r\n`) + body
const counts = async () => JSON.parse((await get(near, `http://web.test:${httpPort}/counts`)).body)
const nonAsciiValue = Buffer.from('attachment; filename="報告 März"').toString('latin1')

/** Sends `first`, and `then` once something has arrived. Resolves with all that arrives, in Latin-1, and rejects after a reset. */
async function rawExchange(node: string, first: string, then?: string): Promise<string> {
  const socket = connect({ host: node, port: httpPort }).setEncoding('latin1')
  let received = ''
  socket.on('data', (chunk) => (received += chunk)).write(first, 'latin1')
  if (then !== undefined) socket.once('data', () => socket.write(then, 'latin1'))
  await once(socket, 'close')
  return received
}

for (const node of [near, far]) {
  await eventually('the route answers', async () => (await status(node)) === 200)

  t.test(`${node} passes the bytes of headers and trailers`, async (t) => {
    const disposition = `Content-Length: 2\r\nContent-Disposition: ${nonAsciiValue}\r\n`
    t.match(
      await rawExchange(node, head(raw(`HTTP/1.1 200 OK\r\n${disposition}\r\nok`))),
      `\r\nContent-Disposition: ${nonAsciiValue}\r\n`,
    )
    t.match(await rawExchange(node, `${head('/', disposition)}ok`), `|${nonAsciiValue}|`)
    t.match(await rawExchange(node, head('/', `${disposition}Expect: 100-continue\r\n`), 'ok'), `|${nonAsciiValue}|`)
    const trailers = `2\r\nok\r\n0\r\nX-Sum: ${nonAsciiValue}\r\nX-Real-IP: 192.0.2.1\r\n\r\n`
    const echoed = await rawExchange(node, head('/', 'Transfer-Encoding: chunked\r\n') + trailers)
    t.match(echoed, `|ok|X-Sum|${nonAsciiValue}`)
    t.notMatch(echoed, '192.0.2.1')
    t.equal((await rawExchange(node, head('/many'))).match(/\r\nX-N: /g)?.length, 3_000)
    const coded = 'HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n'
    t.match(await rawExchange(node, head(raw(coded))), /^HTTP\/1.1 502/)
  })

  t.test(`${node} passes unusual responses to a request without a body`, async (t) => {
    const request = (path: string) => rawExchange(node, head(path).replace('POST', 'GET'))
    for (const [sent, expected] of [
      [
        `200 ${nonAsciiValue}\r\nContent-Length: 0\r\nContent-Disposition: ${nonAsciiValue}\r\n\r\n`,
        `200 ${nonAsciiValue}\r\nContent-Disposition: ${nonAsciiValue}\r\n`,
      ],
      ['200 OK\r\nA:\r\nB: 1\r\n\r\nuntil the end', /\r\nA: \r\nB: 1\r\n.*until the end\r\n0\r\n\r\n$/s],
      ['200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\nX-Sum: 1\r\n\r\n', /0\r\nX-Sum: 1\r\n\r\n$/],
      ['304 Not Modified\r\nContent-Length: 5\r\n\r\n', /^HTTP\/1.1 304.*Content-Length: 5/s],
      ['100 Continue\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n', /^HTTP\/1.1 204/],
      ['103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n', /^HTTP\/1.1 103.*HTTP\/1.1 204/s],
      ['101 Switching\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n', /^HTTP\/1.1 502/],
    ] as const)
      t.match(await request(raw(`HTTP/1.1 ${sent}`)), expected)
    t.equal((await request('/many')).match(/\r\nX-N: /g)?.length, 3_000)
    t.notMatch(await request('/reset').catch(String), /\r\n0\r\n\r\n$/, 'a reset does not pass for the end of a body')
  })

  t.test(`${node} passes interim responses, and asks for no body that is refused`, async (t) => {
    const hinted = raw('HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n')
    t.match(await rawExchange(node, head(hinted)), /^HTTP\/1.1 103 Early Hints\r\nLink: <\/a>\r\n\r\nHTTP\/1.1 204/)
    t.match(await rawExchange(node, head(hinted).replace('HTTP/1.1', 'HTTP/1.0')), /^HTTP\/1.1 204/)
    const expecting = (length: number) => `Expect: 100-continue\r\nContent-Length: ${length}\r\n`
    t.match(await rawExchange(node, head('/small', expecting(5_000))), /^HTTP\/1.1 413/)
    t.match(await rawExchange(node, head(raw('HTTP/1.1 401 No\r\nContent-Length: 0\r\n\r\n'), expecting(2))), /^HTTP\/1.1 401/)
    for (const path of ['/', '/deaf'])
      t.match(
        await rawExchange(node, head(path, expecting(2)), 'ok'),
        /^HTTP\/1.1 100 Continue\r\n\r\nHTTP\/1.1 200.*\|ok/s,
        path,
      )
  })

  t.test(`${node} sends a small body once and whole, whenever it arrives`, async (t) => {
    for (const size of [1, 1_000, 65_536, 65_537]) {
      const echoed = await rawExchange(node, post('/unasked', '~'.repeat(size)))
      t.match(echoed, /^HTTP\/1.1 200/, 'despite a status 100 that nobody asked for')
      t.equal(echoed.match(/~/g)?.length, size)
    }
    t.match(await rawExchange(node, post('/', 'with GET').replace('POST', 'GET')), '|with GET')
    t.match(await rawExchange(node, post('/', '').replace('POST', 'DELETE')), /\|content-length\|0/i)
    const { dropped } = await counts()
    for (const request of [post('/drop', 'ok'), post('/drop', ''), head('/drop')]) {
      await rawExchange(node, post('/', 'leaves a kept connection'))
      t.match(await rawExchange(node, request), /^HTTP\/1.1 502/)
    }
    t.equal((await counts()).dropped, dropped + 3)
  })

  t.test(`${node} holds back no first event, and stops reading for a client that does`, async (t) => {
    const request = (path: string) => {
      const socket = connect({ host: node, port: httpPort })
      t.teardown(() => void socket.destroy())
      socket.write(head(path).replace('POST', 'GET'))
      return socket
    }
    let received = ''
    request('/event').on('data', (chunk) => (received += chunk))
    await eventually('the event has arrived', () => received.includes('first'))
    const before = (await counts()).pushed
    request('/endless').pause()
    for (let count = 0; count < 300; count++) if ((await status(node)) !== 200) t.fail('another client is served')
    t.ok((await counts()).pushed - before < 40, 'the task sent no more than the socket buffers hold')
  })

  t.test(`${node} delivers an answer that comes before the upload ends`, async (t) => {
    const body = 'x'.repeat(8_000_000)
    const length = `Content-Length: ${body.length}\r\n`
    for (const [request, expected] of [
      [head(raw('HTTP/1.1 401 No\r\nContent-Length: 0\r\n\r\n'), length), '401'],
      [head('/small', length), '413'],
      [head('/', `${length}X: ${'x'.repeat(20_000)}\r\n`), '431'],
    ] as const) {
      const seen = new Set<string>()
      for (let count = 0; count < 8; count++) seen.add((await rawExchange(node, request + body)).slice(9, 12))
      t.same([...seen], [expected])
    }
  })
}

t.test('all paths of a host with a certificate redirect to HTTPS, and a client without SNI can be served', async (t) => {
  const ca = selfSigned(`DNS:safe.test,IP:${far}`)
  await a.secrets.create({ name: 'pem', data: ca })
  const tls = { secret: 'pem' }
  const safe = [{ tls }, { path: '/api' }, { path: '/open', redirect: false }].map((route) => ({ ...route, host: 'safe.test' }))
  const url = (path: string) => `http://safe.test:${httpPort}${path}`
  const shakesHands = (servername = ''): Promise<boolean> => {
    const socket = connectTls({ host: far, port: httpsPort, servername, rejectUnauthorized: false })
    return once(socket, 'secureConnect')
      .then(
        () => true,
        () => false,
      )
      .finally(() => socket.destroy())
  }
  await addRoutes(...safe)
  await eventually('the host has its certificate', () => shakesHands('safe.test'))
  t.same([await status(far, url('/api')), await status(far, url('/open')), await status(far)], [308, 200, 200])
  t.equal(await shakesHands(), false)
  await addRoutes(...safe, { host: far, tls })
  await eventually('the address has its certificate', () => shakesHands())
  t.equal((await get(far, `https://${far}:${httpsPort}/`, { ca })).status, 200)
  t.equal(await shakesHands('other.test'), false)
})

t.test('a certificate that expires soon or cannot be obtained causes an event, a metric and a warning', async (t) => {
  await addRoutes({ host: 'safe.test', tls: { secret: 'pem' } }, { host: 'lost.test', tls: 'acme' })
  const texts = await eventually('both events are recorded', async () => {
    const seen: string[] = []
    for await (const { text } of b.events()) if (/certificate-.*(?:safe|lost)\.test/.test(text)) seen.push(text)
    return seen.length >= 2 && seen
  })
  t.equal(texts.length, 2, 'a lasting problem is recorded once')
  t.match(texts, [
    /^service web certificate-expiring: .*safe.test expires at/,
    /certificate-failing: .*lost.test: no authority is set/,
  ])
  const metrics = await (await monitor(a, '/metrics')).text()
  t.match(metrics, /^skein_route_certificate_end_seconds\{host="safe.test"\} \d{10}$/m)
  t.match(metrics, /^skein_route_certificate_ok\{host="lost.test"\} 0$/m)
  const [authority, { items: nodes }] = [await b.ca.show(), await a.nodes.list()]
  // Computes the findings of `skein doctor`, in which `watch` is a warning.
  const findings = findSafety({
    status: a.status(),
    nodes,
    isStale: false,
    authority,
    dials: { answering: [], dials: [], untried: [] },
    next: undefined,
    nowMs: Date.now(),
  })
  t.match(
    findings.find(({ check }) => check === 'certificates'),
    { state: 'watch', text: /lost.test: no authority.*safe.test expires/ },
  )
})

t.test('/servingz reflects the proxy and not the managers, and a frozen proxy is replaced', async (t) => {
  t.equal((await monitor(b, '/servingz')).status, 200)
  const frozen = Number(await eventually('the proxy has reported', () => b.metrics().skein_ingress_pid))
  process.kill(frozen, 'SIGSTOP')
  t.same(await (await monitor(b, '/servingz')).json(), { ok: false, reasons: ['the proxy does not respond'] })
  t.equal((await monitor(b, '/readyz')).status, 200)
  t.match(await (await monitor(b, '/metrics')).text(), /^skein_serving 0$/m)
  await eventually('the node serves again', async () => (await monitor(b, '/servingz')).ok)
  t.throws(() => process.kill(frozen, 0), { code: 'ESRCH' })
  t.equal(await status(far), 200)
  t.match(warnings.join('\n'), /proxy exited.*no longer responded/)
  await a.stop()
  await eventually('the worker is not ready', async () => !(await monitor(b, '/readyz')).ok)
  t.equal((await monitor(b, '/servingz')).status, 200)
})
