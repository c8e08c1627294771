/**
 * Tests the DNS server that resolves service names and forwards other queries, and the lookup of a connection's original
 * destination port in /proc. Runs on loopback.
 */
import { createSocket } from 'node:dgram'
import { Resolver } from 'node:dns/promises'
import { once } from 'node:events'
import { connect } from 'node:net'
import dns from 'dns-packet'
import * as fc from 'fast-check'
import t from 'tap'
import { bindTcp, bindUdp } from '../../../../lib/runtime/ingress/bind.js'
import { IngressCounters } from '../../../../lib/runtime/ingress/proxy/counters.js'
import { encodeDnsAnswer, readQuery } from '../../../../lib/runtime/ingress/proxy/names/dns-messages.js'
import { DnsServer, type DnsZone } from '../../../../lib/runtime/ingress/proxy/names/dns-server.js'
import { OriginalPorts } from '../../../../lib/runtime/ingress/proxy/names/original-port.js'
import { freePort } from '../../../support/ports.js'

const host = '127.0.0.1'
const many = Array.from({ length: 200 }, (_, at) => `10.0.0.${at}`)
const query = dns.encode({ id: 7, questions: [{ type: 'A', name: 'Web' }] })

/** Starts a DNS server. For each name, `resolve` gives either its addresses or the upstream servers to forward the query to. */
async function serve(resolve: DnsZone['resolve']) {
  const [port, counters] = [await freePort(), new IngressCounters()]
  const server = new DnsServer({ resolve, waitFor: () => undefined }, counters)
  const [udp, tcp] = [
    await bindUdp({ protocol: 'udp', address: host, port }),
    await bindTcp({ protocol: 'tcp', address: host, port }),
  ]
  server.serveUdp(udp.unref())
  tcp.unref().on('connection', (client) => void server.serveTcp(client))
  return { host, port, counters }
}

const outside = await serve((name) => ({ addresses: name === 'many.test' ? many : [], ttlSeconds: 1 }))
const refusing = await serve(() => ({ forwardTo: [] }))
const { port, counters } = await serve((name) =>
  name === 'web'
    ? { addresses: ['10.1.2.3'], ttlSeconds: 5 }
    : { forwardTo: name === 'lost.test' ? [refusing] : [refusing, outside] },
)

t.test('a real resolver accepts answers, empty answers, forwarded answers and truncation', async (t) => {
  const resolver = new Resolver()
  resolver.setServers([`${host}:${port}`])
  t.same(await resolver.resolve4('WEB', { ttl: true }), [{ address: '10.1.2.3', ttl: 5 }])
  await t.rejects(resolver.resolve6('web'), { code: 'ENODATA' })
  t.same(await resolver.resolve4('many.test'), many)
  await t.rejects(resolver.resolve4('none.test'), { code: 'ENOTFOUND' })
  await t.rejects(resolver.resolve4('lost.test'), { code: 'ESERVFAIL' })
})

t.test('a late response from an upstream server is accepted after the next server has been queried', async (t) => {
  const sockets = [createSocket('udp4'), createSocket('udp4'), createSocket('udp4')] as const
  t.teardown(() => sockets.map((socket) => socket.close()))
  await Promise.all(sockets.map((socket) => once(socket.bind(0, host), 'listening')))
  const slow = await serve(() => ({ forwardTo: sockets.map((socket) => ({ host, port: socket.address().port })) }))
  const client = createSocket('udp4')
  t.teardown(() => client.close())
  client.send(query, slow.port, host)
  const [[bytes, from]] = await Promise.all([once(sockets[0], 'message'), once(sockets[1], 'message')])
  const request = readQuery(bytes)
  sockets[0].send(request ? encodeDnsAnswer(request, { addresses: ['10.9.9.9'], ttlSeconds: 1 }, 'udp') : '', from.port, host)
  t.has(dns.decode((await once(client, 'message'))[0]), { answers: [{ data: '10.9.9.9' }] })
})

t.test('malformed packets are dropped and counted', async (t) => {
  const bad = {
    empty: Buffer.alloc(0),
    cut: query.subarray(0, 15),
    pointerLoop: Buffer.concat([query.subarray(0, 12), Buffer.from([0xc0, 12, 0, 1, 0, 1])]),
    noQuestion: dns.encode({}),
    reply: dns.encode({ type: 'response', questions: [{ type: 'A', name: 'web' }] }),
    oversized: Buffer.concat([query, Buffer.alloc(1_024)]),
  }
  const socket = createSocket('udp4')
  t.teardown(() => socket.close())
  for (const bytes of [...Object.values(bad), query]) socket.send(bytes, port, host)
  t.has(dns.decode((await once(socket, 'message'))[0]), { id: 7, answers: [{ name: 'Web', data: '10.1.2.3' }] })
  const client = connect(port, host).resume()
  client.write('GET / HTTP/1.1\r\n\r\n')
  await once(client, 'close')
  // Six datagrams and the HTTP request.
  t.equal(counters.metrics().skein_ingress_dns_malformed_total, 7)
})

t.test('a damaged query is dropped, or answered within 512 bytes', async (t) => {
  const property = fc.property(fc.array(fc.tuple(fc.nat(query.length - 1), fc.nat(255))), (damage) => {
    const bytes = Buffer.from(query)
    for (const [at, value] of damage) bytes[at] = value
    const read = readQuery(bytes)
    return read === undefined || encodeDnsAnswer(read, { addresses: many, ttlSeconds: 1 }, 'udp').length <= 512
  })
  await t.resolves(fc.assert(property, { numRuns: 2_000 }))
})

t.test(
  "a client's own socket table shows its destination",
  { skip: process.platform !== 'linux' && 'needs /proc' },
  async (t) => {
    const [tcp, udp] = [connect(port, host), createSocket('udp4')]
    t.teardown(() => [tcp.destroy(), udp.close()])
    udp.connect(port, host)
    await Promise.all([once(tcp, 'connect'), once(udp, 'connect')])
    for (const [protocol, from = 0] of [
      ['tcp', tcp.localPort],
      ['udp', udp.address().port],
    ] as const) {
      const found = await new OriginalPorts().connected({ protocol, address: host, port: from }, process.pid)
      t.ok(
        found.some((each) => each.address === host && each.port === port),
        protocol,
      )
    }
  },
)
