// Tests `thread: true`, which runs the peer in a worker thread, while the app blocks its main event loop. Locks and running jobs
// are held under a lease, which expires unless it is renewed within `leaseMs`. The thread keeps renewing it, until a block lasts
// longer than `hangMs`. The app must see a lost lock's signal as aborted without a turn of the event loop. `block` and
// `blockUntil` block synchronously.
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { promisify } from 'node:util'
import { BroadcastChannel, type Worker } from 'node:worker_threads'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { createQueue, type Job } from '../../../../lib/features/queues/index.js'
import { sessionStore } from '../../../../lib/frontends/adapters/express-session.js'
import { type Cluster, connect, createPeer } from '../../../../lib/index.js'
import { block, blockUntil } from '../../../support/block.js'
import { eventually } from '../../../support/cluster.js'
import { drivers, start } from './support.js'

t.setTimeout(300_000)
const leaseMs = 600_000

async function runningJob(cluster: Cluster) {
  const [queue, began] = [createQueue(cluster, 'jobs'), Promise.withResolvers<Job<unknown>>()]
  queue.work(
    async (job) => {
      began.resolve(job)
      await once(job.signal, 'abort')
    },
    { leaseMs, stopMs: 0 },
  )
  await queue.add({})
  return { queue, job: await began.promise }
}

/** Flushes microtasks, so that pending calls are sent to the thread. Their responses would need a turn of the event loop. */
async function flushCalls(): Promise<void> {
  for (let step = 0; step < 100; step++) await Promise.resolve()
}

t.test('a peer and a client whose event loop is blocked', async (t) => {
  const peer = await start(t, { thread: true, drivers })
  const spawned = once(process, 'worker')
  const client = await connect(await peer.invite('manager'), { thread: true, logger: silentLogger })
  t.teardown(() => client.stop())

  await t.test('keep their locks beyond the lease', async (t) => {
    await using first = await peer.locks.acquire('a', { leaseMs: 5_000 })
    await using second = await client.locks.acquire('b', { leaseMs: 5_000 })
    const [o, store] = [{ deadlineMs: 5_000 }, sessionStore(client, { deadlineMs: 5_000 })]
    const calls = Promise.all([
      client.locks.with('free', () => undefined, o),
      client.kv.put('here', '', { ...o, ephemeral: true }),
      createQueue(client, 'mail').add({}, o),
      promisify(store.set.bind(store))('id', { cookie: { originalMaxAge: null } } as never),
    ])
    block(5_500)
    await t.resolves(calls, 'the block does not count against their calls')
    t.same([first.signal.aborted, second.signal.aborted, (await peer.locks.list()).items.length], [false, false, 2])
  })

  await t.test('see an eviction', async (t) => {
    await peer.namespaces.create({ name: 'shop' })
    const shop = client.namespace('shop')
    const [lock, { job }] = [await shop.locks.acquire('a', { leaseMs }), await runningJob(shop)]
    const signals = [lock.signal, job.signal, (await shop.locks.acquire('b', { leaseMs })).signal]
    const seen: boolean[] = []
    for (const signal of signals) signal.addEventListener('abort', () => seen.push(signals.every(({ aborted }) => aborted)))
    // Forcibly ends the leases in this namespace.
    const evicted = peer.namespace('shop').duties.evict()
    await flushCalls()
    t.ok(blockUntil(() => lock.signal.aborted && job.signal.aborted))
    t.match(lock.signal.reason, { code: 'ERR_SKEIN_LEASE_LOST', message: /the cluster has ended it/ })
    t.same(seen, [true, true, true], 'no listener reads another signal of the lease as live')
    await evicted
  })

  await t.test('see a cancel', async (t) => {
    const { queue, job } = await runningJob(peer)
    const cancelled = queue.cancel(job.id)
    await flushCalls()
    t.ok(blockUntil(() => job.signal.aborted))
    await cancelled
  })

  await t.test('see a thread that is terminated abruptly', async (t) => {
    const [lock, [worker]] = [await client.locks.acquire('c', { leaseMs: 4_000 }), (await spawned) as [Worker]]
    void worker.terminate()
    block(1_000)
    t.ok(lock.signal.aborted)
    await t.rejects(client.kv.get('a'), { code: 'ERR_SKEIN_THREAD_FAILED' })
  })

  await t.test('refuse a state machine', async (t) => {
    const machine = {
      codec: { encode: Buffer.from, decode: String },
      apply: () => 0,
      snapshot: () => [],
      restore: () => undefined,
    }
    const rejection = { code: 'ERR_SKEIN_INVALID_OPTION', message: /cannot run with thread: true/ }
    for (const each of [peer, peer.namespace('shop')]) await t.rejects(each.replicate('m', machine as never), rejection)
    await t.rejects(createPeer({ thread: true, machines: { m: () => machine as never } }), rejection)
  })

  await t.test('see a crash of the thread', async (t) => {
    await peer.services.create({ name: 'crash', task: { driver: 'inline', command: ['crashOnRequest'] } })
    const [lock, channel] = [await peer.locks.acquire('d', { leaseMs }), new BroadcastChannel('crash')]
    t.teardown(() => channel.close())
    blockUntil(() => {
      channel.postMessage('now')
      return lock.signal.aborted
    })
    t.same([lock.signal.aborted, peer.live(), peer.ready(), peer.leading], [true, false, false, false])
    t.match(await peer.ended, { code: 'ERR_SKEIN_THREAD_FAILED', cause: { message: 'a fault in a driver' } })
  })
})

t.test('an app that hangs loses its leases and announcements and fails /livez, until it wakes', async (t) => {
  const peer = await start(t, { thread: true, hangMs: 2_000, monitoring: { listen: '127.0.0.1:0' } })
  const [lock, livez] = [await peer.locks.acquire('a', { leaseMs }), `http://${peer.monitoring?.address}/livez`]
  peer.announce('api', { http: '127.0.0.1:1' })
  t.ok(blockUntil(() => lock.signal.aborted && peer.endpoints.list().length === 0))
  t.match(lock.signal.reason, { code: 'ERR_SKEIN_LEASE_LOST', message: /raise hangMs/ })
  const probe = `http.get('${livez}', { agent: false }, (r) => process.stdout.write(String(r.resume().statusCode)))`
  t.equal(spawnSync(process.execPath, ['-e', probe], { encoding: 'utf8' }).stdout, '503')
  await eventually('the app is back', async () => (await fetch(livez)).ok && peer.endpoints.list().length === 1)
  t.ok((await peer.locks.with('a', ({ fence }) => fence)) > lock.fence)
})

t.test('bad options are rejected by name, with the remedy', async (t) => {
  const cases: readonly [object, RegExp][] = [
    [{ thread: 'yes' }, /^thread: expected true or false/],
    [{ hangMs: 5_000 }, /^hangMs: needs thread: true/],
    [{ thread: true, hangMs: 5 }, /^hangMs: expected whole milliseconds/],
    [{ thread: true, lisen: '' }, /did you mean listen/],
    [{ thread: true, drivers: [{ name: 'own' }] }, /^drivers: .*new URL/],
    [{ thread: true, drivers: () => [] }, /^drivers: .*new URL/],
    [{ drivers: './drivers.js' }, /neither a URL nor an absolute path/],
    [{ drivers: new URL('./none.js', drivers) }, /cannot be loaded/],
    [{ drivers: new URL('./support.js', drivers) }, /exports no list/],
  ]
  for (const [options, message] of cases) await t.rejects(createPeer(options), { code: 'ERR_SKEIN_INVALID_OPTION', message })
})
