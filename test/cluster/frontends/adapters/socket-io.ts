/** Test cases for skein's socket.io adapter, run by adapters.test.ts: servers on three peers must behave as one server. */
import { randomBytes } from 'node:crypto'
import { Server } from 'socket.io'
import { io as connect, type Socket } from 'socket.io-client'
import type { Test } from 'tap'
import { type AdapterOptions, createAdapter } from '../../../../lib/frontends/adapters/socket-io/index.js'
import type { Topics } from '../../../../lib/index.js'
import { eventually } from '../../../support/cluster.js'
import { testTimeoutMs } from '../../../support/eventually.js'
import { type Members, serve } from './support.js'

/** Collects the clients' acknowledgements. socket.io never clears one of its timers, which would keep this process for a minute. */
export function collectAcks(clients: Pick<Server, 'timeout'>): Promise<string[]> {
  const original = setTimeout
  Object.assign(globalThis, { setTimeout: (...args: Parameters<typeof original>) => original(...args).unref() })
  try {
    return clients.timeout(testTimeoutMs).emitWithAck('ask')
  } finally {
    globalThis.setTimeout = original
  }
}

interface Client {
  readonly socket: Socket
  readonly notes: unknown[]
}

/** A server with one client in `/` and one in `/admin`. The clients record `note` events and acknowledge `ask`. */
export async function socketServer(t: Test, cluster: Topics, name: string, options: AdapterOptions = {}) {
  const { server, url } = await serve(t)
  const errors: Error[] = []
  const io = new Server(server, { adapter: createAdapter(cluster, { ...options, onError: (error) => errors.push(error) }) })
  t.teardown(() => io.close())
  io.of('/admin')
  io.on('connection', (socket) => {
    socket.data = { name }
    void socket.join(name)
  })
  io.on('who', (respond: (name: string) => void) => respond(name))
  const open = async (path: string): Promise<Client> => {
    const socket = connect(url + path, { transports: ['websocket'], reconnection: false, forceNew: true })
    const notes: unknown[] = []
    socket.on('note', (note) => notes.push(note)).on('ask', (respond: (name: string) => void) => respond(name))
    await eventually('connected', async () => socket.connected)
    return { socket, notes }
  }
  const [main, admin] = await Promise.all([open('/'), open('/admin')])
  const names = async () => (await io.timeout(testTimeoutMs).fetchSockets()).map(({ data }) => data.name as string).sort()
  const counts = (count: number) => eventually(`${count} servers`, async () => (await io.sockets.adapter.serverCount()) === count)
  return Object.assign(main, { io, errors, admin, names, counts })
}

export async function testSocketIo(t: Test, members: Members): Promise<void> {
  const start = (at: 0 | 1 | 2, name: string) => socketServer(t, members[at], name, { deadlineMs: testTimeoutMs })
  const [a, b, c] = await Promise.all([start(0, 'a'), start(1, 'b'), start(2, 'c')])
  await Promise.all([a, b, c].map(({ counts }) => counts(3)))
  /** What each client has received since the last call. */
  const received = async () => {
    await collectAcks(a.io)
    return [a, b, c].map(({ notes }) => notes.splice(0))
  }

  a.io.to('b').emit('note', 'room')
  a.io.except('b').emit('note', 'except')
  a.io.local.emit('note', 'local')
  a.io.sockets.sockets.get(a.socket.id as string)?.emit('note', 'direct')
  a.io.of('/admin').emit('note', 'admin')
  t.strictSame(await received(), [['except', 'local', 'direct'], ['room'], ['except']], 'rooms, in order with direct events')
  await eventually('the other namespace', async () => [a, b, c].every(({ admin }) => admin.notes.join() === 'admin'))

  t.strictSame((await collectAcks(b.io)).sort(), ['a', 'b', 'c'])
  t.strictSame(await collectAcks(b.io.to('c')), ['c'])
  t.strictSame(await collectAcks(b.io.local), ['b'])
  t.strictSame((await c.io.serverSideEmitWithAck('who')).sort(), ['a', 'b'])
  t.strictSame(await b.names(), ['a', 'b', 'c'])

  a.io.in('c').socketsJoin('moved')
  a.io.to('moved').emit('note', 'joined')
  a.io.in('c').socketsLeave('moved')
  a.io.to('moved').emit('note', 'left')
  t.strictSame(await received(), [[], [], ['joined']])

  const sent = [1, { bytes: randomBytes(2 ** 20) }, 2, 'é'.repeat(2 ** 19), ...Array.from({ length: 1_500 }, (_, n) => n)]
  for (const note of sent) a.io.to('b').emit('note', note)
  const [, got = []] = await received()
  t.ok(Buffer.from((got[1] as { bytes: Buffer }).bytes).equals((sent[1] as { bytes: Buffer }).bytes), '1 MiB of binary data')
  t.ok(JSON.stringify(got.with(1, 0)) === JSON.stringify(sent.with(1, 0)), 'large and small messages keep their order')

  const circle: unknown[] = []
  circle.push(circle)
  a.io.emit('note', Buffer.alloc(1_100_000))
  a.io.emit('note', circle)
  await t.rejects(a.io.timeout(1).emitWithAck('note', Buffer.alloc(1_100_000)), /timed out/)
  await t.rejects(a.io.serverSideEmitWithAck('who', Buffer.alloc(1_100_000)), { code: 'ERR_SKEIN_TOO_LARGE' })
  await members[1].broadcast('socket.io/all', 'from another program')
  t.strictSame(await received(), [[], [], []], 'a refused message reaches no client')
  t.match(a.errors, [{ code: 'ERR_SKEIN_TOO_LARGE', message: /at most 1064960/ }, { message: /circular/ }, { code: /TOO_LARGE/ }])

  const [late, apart] = await Promise.all([start(1, 'd'), socketServer(t, members[1], 'e', { prefix: 'apart/' })])
  await Promise.all([a.counts(4), late.counts(4)])
  t.strictSame([await a.names(), await late.names(), await apart.names()], [[...'abcd'], [...'abcd'], ['e']], 'a server joins')
  await late.io.close()
  await a.counts(3)
  a.io.in('c').disconnectSockets()
  await eventually('the remote client is disconnected', async () => c.socket.disconnected)
  t.strictSame([b.errors, c.errors], [[], []])
}
