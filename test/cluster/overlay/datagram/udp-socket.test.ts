/**
 * Tests `UdpSocket` with IPv4, IPv6 and host names, on real loopback sockets. `localFaults` counts the datagrams that it could
 * not send.
 */
import { networkInterfaces } from 'node:os'
import t, { type Test } from 'tap'
import { type DatagramSocket, UdpSocket } from '../../../../lib/overlay/datagram/index.js'

const hasIpv6 = Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === '::1'))
const skip = hasIpv6 ? false : 'this machine has no IPv6'

async function bind(t: Test, address: string): Promise<DatagramSocket> {
  const socket = await UdpSocket.bind(address)
  t.teardown(() => socket.close())
  return socket
}

/** Sends until a packet arrives, because the first packet only starts the name lookup. Returns its source and content. */
async function exchange(from: DatagramSocket, to: string, at: DatagramSocket): Promise<{ from: string; text: string }> {
  const arrived = new Promise<{ from: string; text: string }>((resolve) =>
    at.open((from, bytes) => {
      resolve({ from, text: Buffer.from(bytes).toString() })
      return true
    }),
  )
  const again = setInterval(() => from.send(to, Buffer.from(`to ${to}`)), 10)
  try {
    return await arrived
  } finally {
    clearInterval(again)
  }
}

const portOf = ({ address }: DatagramSocket): string => address.slice(address.lastIndexOf(':') + 1)

t.test('a socket for all addresses sends to IPv4, to IPv6 and to names', { skip }, async (t) => {
  for (const [listen, host] of [
    ['127.0.0.1:0', '127.0.0.1'],
    ['[::1]:0', '[::1]'],
    ['127.0.0.1:0', '[::ffff:127.0.0.1]'],
    ['[::]:0', '127.0.0.1'],
    ['[::]:0', 'localhost'],
  ] as const) {
    const all = await bind(t, '[::]:0')
    const other = await bind(t, listen)
    const to = `${host}:${portOf(other)}`
    const { from, text } = await exchange(all, to, other)
    t.equal(text, `to ${to}`)
    const isFour = !text.includes('[::1]') && !from.startsWith('[')
    t.ok(isFour ? from === `127.0.0.1:${portOf(all)}` : from === `[::1]:${portOf(all)}`, `from ${from}`)
    t.equal(all.localFaults > 0, host === 'localhost', 'only a name has to be found first')
  }
})

t.test('a dual-stack socket reports IPv4 senders as IPv4 and can reply to them', { skip }, async (t) => {
  const all = await bind(t, '[::]:0')
  const four = await bind(t, '127.0.0.1:0')
  const request = await exchange(four, `127.0.0.1:${portOf(all)}`, all)
  t.equal(request.from, four.address)
  const response = await exchange(all, request.from, four)
  t.equal(response.from, `127.0.0.1:${portOf(all)}`)
})

t.test('a socket reports an address of the other family as unreachable', { skip }, async (t) => {
  const bytes = Buffer.from('hello?')
  const four = await bind(t, '127.0.0.1:0')
  const six = await bind(t, '[::1]:0')
  t.notOk(four.send(six.address, bytes))
  t.notOk(six.send(four.address, bytes))
  t.notOk(six.send(`[::ffff:127.0.0.1]:${portOf(four)}`, bytes))
  t.same([four.localFaults, six.localFaults], [1, 2])
  t.ok(four.send(`[::ffff:127.0.0.1]:${portOf(four)}`, bytes), 'it is the same host, written otherwise')
  t.equal(four.localFaults, 1)
})

t.test('sending to an IPv6 zone that this machine lacks fails', { skip }, async (t) => {
  const socket = await bind(t, '[::1]:0')
  t.notOk(socket.send(`[::1%nowhere]:${portOf(socket)}`, Buffer.from('?')))
  t.ok(socket.send(`[::1]:${portOf(socket)}`, Buffer.from('!')))
})
