/** Tests that the proxy's HTTP frontend drops slow or abusive clients, and counts them in its metrics. */
import { once } from 'node:events'
import { type AddressInfo, connect } from 'node:net'
import t from 'tap'
import { bindTcp } from '../../../../lib/runtime/ingress/bind.js'
import { IngressCounters } from '../../../../lib/runtime/ingress/proxy/counters.js'
import { HttpFrontend } from '../../../../lib/runtime/ingress/proxy/http/frontend.js'
import { httpLimits } from '../../../../lib/runtime/ingress/proxy/http/limits.js'
import { sendRaw } from '../../../support/web.js'

const completeRequest = 'GET / HTTP/1.1\r\nHost: a\r\n\r\n'

for (const [client, scheme, bytes, limits, counter] of [
  ['sends nothing', 'http', '', { headMs: 30 }, 'slow_requests'],
  ['never ends its head', 'http', 'GET / HTTP/1.1\r\n', { headMs: 30 }, 'slow_requests'],
  ['never ends its handshake', 'https', '\x16', { handshakeMs: 30 }, 'failed_handshakes'],
  ['pipelines without end', 'http', completeRequest.repeat(100), {}, 'malformed_requests'],
] as const) {
  t.test(`a client that ${client} is dropped and counted`, async (t) => {
    const counters = new IngressCounters()
    const front = new HttpFrontend(
      {
        counters,
        certificateFor: () => undefined,
        certificateAt: () => undefined,
        offersHttp2: () => true,
        isTrusted: () => false,
        serve: () => undefined,
      },
      { ...httpLimits, ...limits },
    )
    const server = await bindTcp({ port: 0, protocol: 'tcp', address: '127.0.0.1' })
    t.teardown(() => void server.close())
    server.on('connection', (socket) => void front.accept(socket, scheme))
    await sendRaw('127.0.0.1', (server.address() as AddressInfo).port, bytes)
    t.same(counters.metrics(), { [`skein_ingress_${counter}_total`]: 1 })
  })
}

t.test("a load balancer's health check does not count as a failed handshake", async (t) => {
  const [counters, none] = [new IngressCounters(), () => undefined]
  const front = new HttpFrontend({
    counters,
    certificateFor: none,
    certificateAt: none,
    offersHttp2: () => true,
    isTrusted: () => false,
    serve: none,
  })
  const server = await bindTcp({ port: 0, protocol: 'tcp', address: '127.0.0.1' })
  t.teardown(() => void server.close())
  const { port } = server.address() as AddressInfo
  const check = connect(port, '127.0.0.1')
  check.write('PROXY UNKNOWN\r\n', () => check.resetAndDestroy())
  const [[reset]] = await Promise.all([once(server, 'connection'), once(check, 'close')])
  await front.accept(reset.on('error', none), 'https')
  server.on('connection', (socket) => void front.accept(socket, 'https'))
  await once(connect(port, '127.0.0.1').end().resume(), 'close')
  await sendRaw('127.0.0.1', port, 'this is not a TLS hello')
  t.same(counters.metrics(), { skein_ingress_failed_handshakes_total: 1 })
})
