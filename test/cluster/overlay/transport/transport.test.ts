/**
 * Tests the two transports that carry messages between peers: WebSocket over mutual TLS, and the in-memory network.
 * `testTransport` is their shared conformance suite. A listener's `turnedAway` counts the sockets that closed without completing
 * the WebSocket upgrade.
 */
import dns from 'node:dns'
import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import { get as httpsGet } from 'node:https'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { setImmediate } from 'node:timers/promises'
import { type TLSSocket, connect as tlsConnect } from 'node:tls'
import t from 'tap'
import { WebSocket } from 'ws'
import { systemClock } from '../../../../lib/base/system.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { TestAuthority } from '../../../../lib/lab/testing/test-authority.js'
import { testTransport } from '../../../../lib/lab/testing/transport-suite.js'
import { type Connection, type ConnectionEnd, MemoryNetwork, WsTransport } from '../../../../lib/overlay/transport/index.js'
import { subprotocol } from '../../../../lib/overlay/transport/ws-transport.js'
import { failure, until } from '../../../unit/overlay/transport/support.js'

const never = new AbortController().signal
const authority = await TestAuthority.make()
const server = authority.credentials('manager', 'servingnode0')
const client = authority.credentials('worker', 'diallingnode')

t.test('both transports pass the conformance suite', async (t) => {
  await testTransport(t, {
    name: 'ws',
    open: async () => {
      const transport = new WsTransport({ clock: systemClock })
      return { client: transport, server: transport, listenAddress: '127.0.0.1:0' }
    },
  })
  await testTransport(t, {
    name: 'memory',
    open: async () => {
      const switchboard = new MemoryNetwork(systemClock)
      return { client: switchboard.host('a'), server: switchboard.host('b'), listenAddress: 'b:0' }
    },
  })
})

t.test('the error says so when another program owns the port', async (t) => {
  const other = createServer((_request, response) => response.end()).listen(0, '127.0.0.1')
  t.teardown(() => other.close())
  await once(other, 'listening')
  const { port } = other.address() as AddressInfo
  const dial = new WsTransport({ clock: systemClock }).dial(`127.0.0.1:${port}`, client, never)
  t.match(await failure(dial), { code: 'ERR_SKEIN_UNREACHABLE', message: /another program listens there: it speaks no TLS/ })
})

t.test('ws over IPv6', async (t) => {
  const transport = new WsTransport({ clock: systemClock })
  const listener = await transport.listen('[::1]:0', server, (connection) => connection.destroy()).catch(() => undefined)
  if (listener === undefined) return t.comment('no IPv6 here')
  t.match(listener.address, /^\[::1\]:\d+$/)
  const connection = await transport.dial(listener.address, client, never)
  connection.destroy()
  await listener.close()
})

t.test('a non-ASCII close reason is truncated safely', async (t) => {
  const transport = new WsTransport({ clock: systemClock })
  const taken = Promise.withResolvers<Connection>()
  const listener = await transport.listen('127.0.0.1:0', server, taken.resolve)
  const connection = await transport.dial(listener.address, client, never)
  const end = Promise.withResolvers<ConnectionEnd>()
  const noopHandlers = { message: () => undefined, drained: () => undefined }
  ;(await taken.promise).open({ ...noopHandlers, closed: end.resolve })
  connection.open({ ...noopHandlers, closed: () => undefined })
  connection.close(`"${'語'.repeat(90)}"`)
  t.same(await end.promise, { evidence: 'closed', reason: `"${'語'.repeat(40)}` })
  await listener.close()
})

t.test('small and large messages arrive whole and in order, in both directions, corked or not', async (t) => {
  const transport = new WsTransport({ clock: systemClock })
  const taken = Promise.withResolvers<Connection>()
  const listener = await transport.listen('127.0.0.1:0', server, taken.resolve)
  const ends = [await transport.dial(listener.address, client, never), await taken.promise]
  const messages = [0, 1, 125, 126, 2_048, 2_049, 65_536, 127, 5].map((size, at) => Buffer.alloc(size, at + 1))
  const received = ends.map((end) => {
    const got: Uint8Array[] = []
    end.open({ message: (bytes) => got.push(bytes), drained: () => undefined, closed: () => undefined })
    return got
  })
  for (const corks of [0, 1, messages.length, messages.length]) {
    for (const end of ends) {
      for (const [at, message] of messages.entries()) {
        if (at < corks) end.cork?.()
        end.send(message)
      }
    }
    await until(() => received.every((got) => got.length === messages.length))
    for (const got of received) t.ok(got.splice(0).every((bytes, at) => messages[at]!.equals(bytes)))
  }
  for (const end of ends) end.destroy()
  await listener.close()
})

t.test('an address that is invalid in a URL fails with ERR_SKEIN_UNREACHABLE', async (t) => {
  const { lookup } = dns
  t.teardown(() => {
    dns.lookup = lookup
  })
  const requests: string[] = []
  const unknown = (name: string, _options: object, respond: (error: Error) => void): void => {
    requests.push(name)
    respond(new Error(`nobody knows ${name}`))
  }
  dns.lookup = unknown as unknown as typeof lookup
  const transport = new WsTransport({ clock: systemClock })
  for (const address of ['[::1%nowhere]:9', '10.0.0.256:9', 'web.1:9', 'a%zz:9', '-:9'])
    t.match(await failure(transport.dial(address, client, never)), { code: 'ERR_SKEIN_UNREACHABLE' }, address)
  t.strictSame(requests, ['10.0.0.256', 'web.1', 'a%zz', '-'])
})

t.test('sockets that never ask for the upgrade are cut off after the timeout', async (t) => {
  const clock = new ManualClock()
  const listener = await new WsTransport({ clock, upgradeTimeoutMs: 1000 }).listen('127.0.0.1:0', server, () =>
    t.fail('no connection should be accepted'),
  )
  const socket = await tcp(listener.address)
  socket.write('GET / HTTP/1.1\r\n')
  await until(() => clock.pending > 0)
  clock.advance(1000)
  await closed(socket)
  await until(() => listener.turnedAway === 1)
  t.equal(clock.pending, 0)
  await listener.close()
})

t.test('at the limit of pending upgrades the oldest socket is evicted, and an honest peer gets in', async (t) => {
  const accepted = Promise.withResolvers<Connection>()
  const transport = new WsTransport({ clock: systemClock, upgradesMax: 3 })
  const listener = await transport.listen('127.0.0.1:0', server, (connection) => accepted.resolve(connection))
  const idle = [await tcp(listener.address), await tcp(listener.address), await tcp(listener.address)]
  const fourth = await tcp(listener.address)
  await closed(idle[0] as Socket)
  t.equal(listener.turnedAway, 1)
  t.notOk(fourth.destroyed)
  const dialled = await transport.dial(listener.address, client, never)
  ;(await accepted.promise).destroy()
  t.equal(listener.turnedAway, 2)
  for (const socket of [...idle, fourth]) socket.destroy()
  await until(() => listener.turnedAway === 4)
  dialled.destroy()
  await listener.close()
})

t.test('a name that resolves to several addresses connects even if the first refuses', async (t) => {
  const { lookup } = dns
  t.teardown(() => {
    dns.lookup = lookup
  })
  const addresses = ['127.0.0.9', '127.0.0.1'].map((address) => ({ address, family: 4 }))
  const fake = (_name: string, _options: object, respond: (error: null, found: typeof addresses) => void): void =>
    respond(null, addresses)
  const transport = new WsTransport({ clock: systemClock })
  const listener = await transport.listen('127.0.0.1:0', server, (connection) => connection.destroy())
  dns.lookup = fake as unknown as typeof lookup
  const connection = await transport.dial(`two.test:${listener.address.split(':')[1]}`, client, never)
  connection.destroy()
  await listener.close()
})

t.test('a flood from one address evicts its own sockets, not a slow peer from another address', async (t) => {
  const listener = await new WsTransport({ clock: systemClock, upgradesMax: 3 }).listen('127.0.0.1:0', server, () =>
    t.fail('no connection should be accepted'),
  )
  const port = Number(listener.address.split(':')[1])
  const far = connect({ host: '127.0.0.1', port, localAddress: '127.0.0.2' })
  await once(far, 'connect')
  const flood: Socket[] = []
  for (let count = 0; count < 10; count++) flood.push(await tcp(listener.address))
  await until(() => listener.turnedAway === 8)
  t.notOk(far.destroyed)
  for (const socket of [far, ...flood]) socket.destroy()
  await listener.close()
})

t.test('a listener with half-open sockets closes', async (t) => {
  const listener = await new WsTransport({ clock: systemClock }).listen('127.0.0.1:0', server, () =>
    t.fail('no connection should be accepted'),
  )
  const socket = await tcp(listener.address)
  await Promise.all([listener.close(), closed(socket)])
})

t.test('a listener that closes leaves no timer behind, however far each connection has come', async (t) => {
  for (let opened = 1; opened <= 20; opened++) {
    const clock = new ManualClock()
    const listener = await new WsTransport({ clock }).listen('127.0.0.1:0', server, (connection) => connection.destroy())
    const sockets = Array.from({ length: opened }, () => tcp(listener.address))
    const gaveUp = new AbortController()
    const dialling = new WsTransport({ clock: systemClock }).dial(listener.address, client, gaveUp.signal)
    const dialled = dialling.then((connection) => connection.destroy())
    for (let tick = 0; tick < opened; tick++) await setImmediate()
    const closing = listener.close()
    const rejected = await Promise.allSettled(sockets)
    for (const socket of rejected) if (socket.status === 'fulfilled') socket.value.destroy()
    gaveUp.abort()
    await Promise.allSettled([dialled])
    await closing
    t.equal(clock.pending, 0)
  }
})

t.test('a client without the cluster’s server name gets only a TLS alert, and no certificate', async (t) => {
  const transport = new WsTransport({ clock: systemClock })
  const listener = await transport.listen('127.0.0.1:0', server, () => t.fail('no connection should be accepted'))
  const port = Number(listener.address.split(':')[1])
  for (const servername of [undefined, 'localhost', `${'0'.repeat(32)}.skein`, authority.cluster]) {
    const socket = tlsConnect({ host: '127.0.0.1', port, rejectUnauthorized: false, ...(servername && { servername }) })
    const [error] = (await once(socket, 'error')) as [NodeJS.ErrnoException]
    t.match(error.code, /ALERT_HANDSHAKE_FAILURE$/, `asking for ${servername}`)
    t.notOk(socket.getPeerX509Certificate())
  }
  const old = tlsConnect({
    host: '127.0.0.1',
    port,
    rejectUnauthorized: false,
    maxVersion: 'TLSv1.2',
    servername: server.serverName,
  })
  t.match(
    await once(old, 'error'),
    [{ code: 'ERR_SSL_TLSV1_ALERT_PROTOCOL_VERSION' }],
    'TLS 1.2 is refused even with the right server name',
  )
  await until(() => listener.turnedAway >= 5)
  t.equal(listener.turnedAway, 5)
  await listener.close()
})

t.test('TLS sessions are not resumed, so every connection presents its certificate', async (t) => {
  const transport = new WsTransport({ clock: systemClock })
  const listener = await transport.listen('127.0.0.1:0', server, () => undefined)
  const port = Number(listener.address.split(':')[1])
  const dial = async (session: Buffer | undefined): Promise<TLSSocket> => {
    const secureContext = client.context()
    const socket = tlsConnect({
      ...{ host: '127.0.0.1', port, rejectUnauthorized: false, servername: client.serverName, secureContext },
      ...(session && { session }),
    })
    await once(socket, 'secureConnect')
    return socket
  }
  const first = await dial(undefined)
  const tickets: Buffer[] = []
  first.on('session', (session: Buffer) => tickets.push(session))
  const responded = once(first, 'data') // what comes after the tickets
  first.write('GET / HTTP/1.1\r\nHost: a\r\n\r\n')
  await responded
  t.notOk(first.isSessionReused())
  t.ok(tickets.length > 0, 'TLS itself hands out tickets')
  for (const ticket of tickets) {
    const isReused = await dial(ticket).then(
      (again) => {
        again.destroy()
        return again.isSessionReused()
      },
      () => false, // the handshake fails: no context of sessions is kept
    )
    t.notOk(isReused)
  }
  first.destroy()
  await listener.close()
})

t.test('a browser, another protocol and junk are turned away, and nobody crashes', async (t) => {
  const transport = new WsTransport({ clock: systemClock })
  const listener = await transport.listen('127.0.0.1:0', server, () => t.fail('no connection should be accepted'))
  await t.rejects(fetch(`http://${listener.address}/`), 'no HTTP without TLS')
  await t.rejects(fetch(`https://${listener.address}/`))
  const tls = { rejectUnauthorized: false, servername: client.serverName }
  const other = new WebSocket(`wss://${listener.address}`, 'chat', tls)
  t.match(await once(other, 'error'), [/426/])
  const plain = httpsGet(`https://${listener.address}/`, tls)
  const [response] = (await once(plain, 'response')) as [IncomingMessage]
  t.equal(response.statusCode, 426)
  response.resume()
  const headers = { connection: 'upgrade', upgrade: 'websocket', 'content-length': 5 }
  const handshake = {
    'sec-websocket-protocol': subprotocol,
    'sec-websocket-version': '13',
    'sec-websocket-key': `${'A'.repeat(22)}==`,
  }
  const withBody = httpsGet(`https://${listener.address}/`, { ...tls, headers: { ...headers, ...handshake } })
  await once(
    withBody.on('error', () => {}).on('upgrade', (_, socket) => socket.destroy()),
    'close',
  ).catch(() => {})
  const junk = await tcp(listener.address)
  junk.write(Buffer.alloc(1000, 7))
  await closed(junk)
  await listener.close()
})

t.test('a listener without a certificate yet appears unreachable, not as another cluster', async (t) => {
  const transport = new WsTransport({ clock: systemClock })
  const listener = await transport.listen('127.0.0.1:0', authority.newcomer(), () => t.fail('no connection should be accepted'))
  t.match(await failure(transport.dial(listener.address, client, never)), { code: 'ERR_SKEIN_UNREACHABLE' })
  await listener.close()
})

t.test('a listener presents its replaced certificate to new connections, and open connections stay up', async (t) => {
  const mine = authority.credentials('manager', 'servingnode0')
  const transport = new WsTransport({ clock: systemClock })
  const taken: Connection[] = []
  const listener = await transport.listen('127.0.0.1:0', mine, (connection) => taken.push(connection))
  const first = await transport.dial(listener.address, client, never)
  const { own } = authority.credentials('manager', 'servingnode0').state
  mine.replace({ own })
  const second = await transport.dial(listener.address, client, never)
  t.strictSame(Buffer.from(second.certificate ?? []), Buffer.from(own?.certificate ?? []))
  t.notSame(Buffer.from(first.certificate ?? []), Buffer.from(own?.certificate ?? []))
  await until(() => taken.length === 2)
  const arrived = Promise.withResolvers<Uint8Array>()
  taken[0]?.open({ message: arrived.resolve, drained: () => undefined, closed: () => undefined })
  first.send(Uint8Array.of(7))
  t.strictSame([...(await arrived.promise)], [7])
  for (const connection of [first, second, ...taken]) connection.destroy()
  await listener.close()
})

t.test('a frame over the bound ends the connection', async (t) => {
  const accepted = Promise.withResolvers<Connection>()
  const transport = new WsTransport({ clock: systemClock })
  const listener = await transport.listen('127.0.0.1:0', server, (connection) => accepted.resolve(connection))
  const dialled = await transport.dial(listener.address, client, never)
  const end = Promise.withResolvers<ConnectionEnd>()
  ;(await accepted.promise).open({ message: () => t.fail('too large'), drained: () => undefined, closed: end.resolve })
  dialled.open({ message: () => undefined, drained: () => undefined, closed: () => undefined })
  dialled.send(new Uint8Array(1_000_000))
  t.match(await end.promise, { reason: /payload/i })
  await listener.close()
})

t.test('a malformed address, or a listen address that is not local, is an invalid option', async (t) => {
  const transport = new WsTransport({ clock: systemClock })
  t.match(await failure(transport.dial('nonsense', client, never)), { code: 'ERR_SKEIN_INVALID_OPTION' })
  t.match(await failure(transport.listen('no port', server, () => undefined)), { code: 'ERR_SKEIN_INVALID_OPTION' })
  t.match(await failure(transport.listen('203.0.113.1:0', server, () => undefined)), { code: 'ERR_SKEIN_INVALID_OPTION' })
})

t.test('memory: a message sent during a partition arrives when the partition heals', async (t) => {
  const clock = new ManualClock()
  const board = new MemoryNetwork(clock)
  const accepted = Promise.withResolvers<Connection>()
  const listener = await board.host('b').listen('b:1', server, (connection) => accepted.resolve(connection))
  const dialling = board.host('a').dial('b:1', client, never)
  clock.advance(0)
  const dialled = await dialling
  const arrived: number[] = []
  dialled.open({ message: () => undefined, drained: () => undefined, closed: () => undefined })
  ;(await accepted.promise).open({
    message: ([byte]) => arrived.push(byte as number),
    drained: () => undefined,
    closed: () => undefined,
  })
  await Promise.resolve()
  board.cut('b', 'a')
  dialled.send(Uint8Array.of(1))
  clock.advance(60_000)
  t.strictSame(arrived, [])
  t.equal(dialled.bufferedBytes, 1)
  board.heal('a', 'b')
  clock.advance(0)
  t.strictSame(arrived, [1])
  board.delay('a', 'b', 100)
  dialled.send(Uint8Array.of(2))
  clock.advance(99)
  t.strictSame(arrived, [1])
  clock.advance(1)
  t.strictSame(arrived, [1, 2])
  dialled.destroy()
  clock.advance(100)
  await listener.close()
})

function closed(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    if (socket.destroyed) resolve()
    else socket.once('close', () => resolve())
  })
}

async function tcp(address: string): Promise<Socket> {
  const [host, port] = address.split(':')
  const socket = connect({ host: host as string, port: Number(port) })
  // Ignore resets, because the tests only wait for the socket to close.
  socket.on('error', () => undefined)
  socket.resume()
  await once(socket, 'connect')
  return socket
}

t.test('a manager that lacks its cluster state appears unreachable to an unknown peer, not as another cluster', async (t) => {
  const transport = new WsTransport({ clock: systemClock })
  const starting = authority.credentials('manager', 'startingnode')
  starting.lacksRecords = () => true
  const listener = await transport.listen('127.0.0.1:0', starting, () => undefined)
  t.teardown(() => listener.close())
  const unknown = (await TestAuthority.make('otherother00')).credentials('worker', 'otherothernd')
  t.match(await failure(transport.dial(listener.address, unknown, never)), { code: 'ERR_SKEIN_UNREACHABLE' })
})
