/**
 * Tests that a client moves its connection from a follower to the leader when that is faster, without losing or reordering
 * anything. Three managers and a client run in virtual time, with 100 ms round trips. A put takes three round trips through a
 * follower, and two through the leader. `board.cut` disconnects two hosts.
 */
import t, { type Test } from 'tap'
import { silentLogger } from '../../../lib/base/logger.js'
import { createQueue } from '../../../lib/features/queues/index.js'
import type { Client, Peer } from '../../../lib/index.js'
import { type Connection, MemoryNetwork, type Transport } from '../../../lib/overlay/transport/index.js'
import { connectOver } from '../../../lib/peer/client/connect.js'
import { createPeerOver } from '../../../lib/peer/peer.js'
import { network } from '../network.js'
import { clock, eventually, freePorts, pass } from '../support.js'

const tripMs = 100
const [leader, follower, third, app] = ['127.0.1.1', '127.0.1.2', '127.0.1.3', '127.0.1.4'] as const

/**
 * Delays every message by the full one-way time. With the delay of `MemoryNetwork`, a message can arrive early, together with the
 * one before it.
 */
function delayed(transport: Transport, oneWayMs: (to: string) => number): Transport {
  const slow = (connection: Connection): Connection => {
    const send = connection.send.bind(connection)
    connection.send = (message) => {
      const copy = message.slice()
      clock.after(oneWayMs(connection.remote.replace(/:.*/, '')), () => send(copy))
    }
    return connection
  }
  return {
    dial: async (...request) => slow(await transport.dial(...request)),
    listen: (address, credentials, accept) => transport.listen(address, credentials, (connection) => accept(slow(connection))),
  }
}

/**
 * Starts the managers, and a client whose URL lists the given hosts in that order. `discover` lets it also use managers that the
 * URL lacks. `leaderTripMs` is the round trip between the client and the leader.
 */
async function start(t: Test, urlHosts: readonly string[], { discover = false, leaderTripMs = tripMs } = {}) {
  const board = new MemoryNetwork(clock)
  const at = (host: string) =>
    delayed(board.host(host), (to) => ([host, to].sort().join() === [leader, app].join() ? leaderTripMs : tripMs) / 2)
  const [port] = await freePorts(1)
  const peers: Peer[] = []
  let client: Client | undefined
  t.teardown(async () => {
    for (const host of [leader, follower, third]) board.heal(app, host)
    await client?.stop()
    await Promise.all(peers.map((peer) => peer.stop()))
  })
  let join: string | undefined
  for (const host of [leader, follower, third]) {
    const own = { ...network, transport: at(host), triage: async () => 'accepting' as const }
    const peer = await createPeerOver(own, {
      listen: `${host}:${port}`,
      drivers: [],
      logger: silentLogger,
      ...(join && { join }),
    })
    peers.push(peer)
    join ??= await peer.invite('manager')
  }
  const first = peers[0] as Peer
  await eventually('all vote', async () => first.status().quorum.voters === 3)
  const dialled: string[] = []
  const transport: Transport = {
    ...at(app),
    dial(address, ...rest) {
      dialled.push(address.replace(/:.*/, ''))
      return at(app).dial(address, ...rest)
    },
  }
  const url = `${join?.replace(/@.*/, '')}@${urlHosts.map((host) => `${host}:${port}`).join(',')}`
  const cluster = await connectOver({ clock, transport }, url, { discover, logger: silentLogger })
  client = cluster
  /** Performs this many puts, and returns how many round trips the last one took. */
  const tripsAfter = async (puts: number): Promise<number> => {
    let beginMs = 0
    for (let count = 0; count < puts; count++) {
      beginMs = clock.now()
      await cluster.kv.put('key', String(count))
    }
    return Math.round((clock.now() - beginMs) / tripMs)
  }
  return { board, first, cluster, dialled, tripsAfter }
}

t.test('a client moves to the leader once, and no call or change is lost or repeated', async (t) => {
  const { board, first, cluster, dialled, tripsAfter } = await start(t, [follower, leader, third])
  const since = await first.kv.put('start', '')
  const [seen, written, over] = [[] as number[], [] as number[], new AbortController()]
  const watching = (async () => {
    for await (const { type, version } of cluster.kv.watch('n/', { since, signal: over.signal }))
      if (type === 'set') seen.push(version)
  })()
  t.equal(await tripsAfter(1), 3)
  await Promise.all(
    [0, 1, 2].map(async (writer) => {
      await pass(30 * writer)
      for (let count = 0; count < 15; count++) written.push(await cluster.kv.put(`n/${writer}`, String(count)))
    }),
  )
  t.equal(await tripsAfter(1), 2)
  const dials = dialled.length
  board.cut(app, follower)
  const cutMs = clock.now()
  written.push(await cluster.kv.put('n/last', ''))
  await eventually('the watch has all', async () => seen.length >= written.length)
  t.ok(clock.now() - cutMs < 10 * tripMs, 'the watch had moved too')
  t.same(
    seen,
    written.sort((a, b) => a - b),
  )
  await pass(11_000)
  t.equal(await tripsAfter(10), 2)
  t.equal(dialled.length, dials, 'the client opens no further connection')
  over.abort()
  await watching
})

t.test('puts that are not awaited keep their order during the move', async (t) => {
  const { cluster, tripsAfter } = await start(t, [follower, leader])
  const puts: Promise<number>[] = []
  for (let count = 0; count < 400; count++) {
    puts.push(cluster.kv.put('progress', String(count)))
    await pass(15)
  }
  const versions = await Promise.all(puts)
  t.same(
    versions.filter((version, at) => version < (versions[at - 1] ?? 0)),
    [],
  )
  t.equal(await tripsAfter(1), 2)
})

t.test('a client finds a leader that its URL lacks only with discover', async (t) => {
  const plain = await start(t, [follower, third])
  t.equal(await plain.tripsAfter(20), 3)
  t.notOk(plain.dialled.includes(leader))
  t.equal(await (await start(t, [follower], { discover: true })).tripsAfter(20), 2)
})

t.test('a client stays with a faster follower, and its queue worker moves when that follower stops responding', async (t) => {
  const { board, cluster, tripsAfter } = await start(t, [follower, leader, third], { leaderTripMs: 3 * tripMs })
  t.equal(await tripsAfter(30), 3)
  const queue = createQueue(cluster, 'mail')
  queue.work(() => clock.now())
  await (await queue.add({})).result()
  await pass(500)
  board.cut(app, follower)
  const job = await queue.add({})
  const addedMs = clock.now()
  t.ok(Number(await job.result()) - addedMs < 20 * tripMs, 'the worker does not wait for the old link to time out')
})

t.test('a lock stays held during the move, and each job runs once', async (t) => {
  const { board, cluster, tripsAfter } = await start(t, [follower, leader])
  const [queue, ran] = [createQueue(cluster, 'mail'), [] as unknown[]]
  const lock = await cluster.locks.acquire('one')
  queue.work(({ data }) => void ran.push(data))
  for (let count = 0; count < 6; count++) await (await queue.add(count)).result()
  t.equal(await tripsAfter(1), 2)
  board.cut(app, follower)
  const cutMs = clock.now()
  await (await queue.add(6)).result()
  t.ok(clock.now() - cutMs < 10 * tripMs, 'nothing depends on the follower')
  t.same(ran, [0, 1, 2, 3, 4, 5, 6])
  t.notOk(lock.signal.aborted)
})

t.test('a waiting worker starts a job two round trips after its add, also while it runs another', async (t) => {
  const { cluster } = await start(t, [leader])
  const [queue, trips] = [createQueue<number>(cluster, 'mail'), [] as number[]]
  const handle = async ({ data: addedMs }: { data: number }) => {
    trips.push((clock.now() - addedMs) / tripMs)
    await pass(2_500)
  }
  queue.work(handle, { concurrency: 4 })
  await pass(2_000)
  for (const pauseMs of [3_000, 3_000, 3_000, 600, 600, 3_000]) {
    await queue.add(clock.now())
    await pass(pauseMs)
  }
  t.comment(`round trips: ${trips.join(', ')}`)
  t.equal(trips.length, 6)
  t.ok(Math.max(...trips) <= 2.3)
})
