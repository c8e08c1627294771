/**
 * Tests distributed locks. A process holds them under a lease (10 s by default) that it keeps renewing. The leader ends the lease
 * early if the holder is evidently gone, as when its port refuses connections. `fence` rises with each acquisition.
 *
 * `SimCluster` runs in virtual time: `run(ms)` advances it, and `settle` advances it until a promise settles. A process's
 * `network` can be `cut` (packets are dropped), `rejected` (they get resets) or `nat` (only incoming connections are refused).
 */
import t from 'tap'
import { pause } from '../../../../lib/base/pause.js'
import { unknownOutcome } from '../../../../lib/protocol/contract/control.js'
import { SimCluster } from './sim-cluster.js'

/** Starts processes a and b, with a holding the lock x. `takeoverMs` measures how long b takes to acquire it. */
async function withHeldLock(network: 'up' | 'nat' = 'up') {
  const cluster = await SimCluster.open()
  const [a, b] = [cluster.start('a'), cluster.start('b')]
  a.network = network
  const lock = await cluster.settle(a.app.locks.acquire('x'))
  await cluster.run(200)
  const takeoverMs = async (): Promise<number> => {
    const fromMs = cluster.nowMs
    await cluster.settle(b.app.locks.acquire('x'))
    return cluster.nowMs - fromMs
  }
  return { cluster, a, b, lock, takeoverMs }
}

t.test('renewals write nothing, and a process without locks has no lease and no timer', async (t) => {
  const { cluster, lock } = await withHeldLock()
  const { log, clock, store } = cluster.harness
  const entries = log.length
  await cluster.run(40_000)
  t.same([log.length, lock.signal.aborted], [entries, false])
  await cluster.settle(lock.release())
  await cluster.run(31_000)
  t.same([store.view().leases.count('lease'), clock.pending], [0, 0])
})

t.test('a killed holder is replaced within a second, also if it restarts at once', async (t) => {
  for (const restarts of [false, true]) {
    const { cluster, a, takeoverMs } = await withHeldLock()
    a.kill()
    if (restarts) void cluster.start('a').app.locks.acquire('y')
    t.ok((await takeoverMs()) < 1_000)
  }
})

t.test('a paused holder keeps its whole lease, and sees the abort before any timer runs', async (t) => {
  const { a, lock, takeoverMs } = await withHeldLock()
  a.pause()
  t.ok((await takeoverMs()) > 9_500)
  t.throws(() => lock.signal.throwIfAborted(), { code: 'ERR_SKEIN_LEASE_LOST' })
})

t.test('a holder behind NAT keeps its lease, although connections to it are refused', async (t) => {
  const { a, takeoverMs } = await withHeldLock('nat')
  a.pause()
  a.breakLink()
  t.ok((await takeoverMs()) > 9_500)
})

t.test('a holder that a firewall rejected for only a moment gives up before the next holder begins', async (t) => {
  const { a, lock, takeoverMs } = await withHeldLock()
  a.network = 'rejected'
  a.breakLink()
  a.clock.after(100, () => Object.assign(a, { network: 'cut' }))
  await takeoverMs()
  t.ok(lock.signal.aborted)
})

t.test('a lock that its holder gave up during an outage is free as soon as the managers return', async (t) => {
  const { cluster, a, lock, takeoverMs } = await withHeldLock()
  a.network = 'rejected'
  a.breakLink()
  void cluster.leader.controller.stop()
  await cluster.run(8_000)
  t.ok(lock.signal.aborted)
  a.network = 'up'
  cluster.elect()
  t.ok((await takeoverMs()) < 2_000)
})

t.test('a waiter gets the lock even if the message that granted it was lost', async (t) => {
  const { cluster, b, lock } = await withHeldLock()
  const waiting = b.app.locks.acquire('x')
  await cluster.run(200)
  b.network = 'cut'
  void lock.release()
  await cluster.run(200)
  b.network = 'up'
  t.ok((await cluster.settle(waiting)).fence > lock.fence)
})

t.test('a waiter that times out, aborts or stops leaves the queue', async (t) => {
  const { cluster, a, b } = await withHeldLock()
  const timedOut = { code: 'ERR_SKEIN_TIMEOUT', message: /^lock x: .*raise waitMs/ }
  for (const waitMs of [0, 300]) await t.rejects(cluster.settle(b.app.locks.acquire('x', { waitMs })), timedOut)
  const cancel = new AbortController()
  b.clock.after(5, () => cancel.abort())
  await t.rejects(cluster.settle(b.app.locks.acquire('x', { signal: cancel.signal })), { code: 'ERR_SKEIN_ABORTED' })
  await cluster.run(100)
  t.same((await cluster.settle(a.app.locks.list())).items[0]?.waiting, [])
  b.clock.after(100, () => void b.coordinator.stop())
  await t.rejects(cluster.settle(b.app.locks.acquire('x')), { code: 'ERR_SKEIN_STOPPED' })
})

t.test('an unanswered acquire is a timeout, because its outcome is known', async (t) => {
  const { cluster, b } = await withHeldLock()
  // `silence` is the error with which a call fails if it gets no response.
  Object.assign(b, { network: 'cut', silence: unknownOutcome('leases.open', 'id', undefined) })
  await t.rejects(cluster.settle(b.app.locks.acquire('y')), { code: 'ERR_SKEIN_TIMEOUT', message: /^lock y: .*majority/ })
})

t.test('calls of one process get the lock in the order in which they were made, whatever their leases', async (t) => {
  const { cluster, a } = await withHeldLock()
  const order: number[] = []
  const calls = Array.from({ length: 30 }, async (_, at) => {
    await using _lock = await a.app.locks.acquire('y', at % 3 === 0 ? { leaseMs: 7_000 } : {})
    order.push(at)
  })
  await cluster.settle(Promise.all(calls))
  t.same(order, [...calls.keys()])
})

t.test('a cluster recovery ends the locks that were held before it', async (t) => {
  const { cluster, lock } = await withHeldLock()
  const manager = { id: 'r', name: 'r', role: 'manager', availability: 'active', labels: {}, address: '', raftId: 1 } as const
  await cluster.harness.submit({ op: 'node.create', ...manager }, { op: 'cluster.recover', keep: 'r' })
  await cluster.run(2_100)
  t.ok(lock.signal.aborted)
})

t.test('bad input is refused with the name and the remedy', async (t) => {
  const { cluster, a, b } = await withHeldLock()
  a.app.singleton('taken', () => undefined)
  await cluster.run(100)
  const cases: readonly [string, object, RegExp][] = [
    ['', {}, /^lock: name: expected text of 1 to 256 bytes/],
    ['a\0b', {}, /without control characters/],
    ['é'.repeat(129), {}, /1 to 256 bytes/],
    ['(leader)', {}, /reserved for onLeader/],
    ['y', { leaseMs: 10 }, /^lock y: leaseMs: .*at least/],
    ['y', { leaseMs: 600 }, /^lock y: leaseMs: .*use at least 1000/],
    ['y', { waitMs: Number.NaN }, /^lock y: waitMs/],
    ['y', { leasMs: 1 }, /did you mean leaseMs/],
    ['taken', {}, /^lock taken: a singleton has this name; give/],
  ]
  for (const [name, o, message] of cases) await t.rejects(cluster.settle(b.app.locks.acquire(name, o)), { message })
})

t.test('a number in place of the options is rejected, and the error names the likely option', async (t) => {
  const { app } = (await SimCluster.open()).start('a')
  const [number, work] = [5_000 as never, () => undefined]
  await t.rejects(app.locks.acquire('w', number), { message: /^locks.acquire: .*{ waitMs: 5000 }/ })
  t.throws(() => app.singleton('x', work, number), { message: /^singleton: .*{ leaseMs: 5000 }/ })
  t.throws(() => app.cron('y', '@daily', work, number), { message: /^cron: / })
  t.throws(() => app.onLeader(work, number), { message: /^onLeader: / })
})

t.test('a stop aborts the signal of a held lock, and the next holder waits for the release', async (t) => {
  const { cluster, a, lock, takeoverMs } = await withHeldLock()
  a.clock.after(3_000, () => void lock.release())
  const stopped = a.coordinator.stop()
  t.match(lock.signal.reason, { code: 'ERR_SKEIN_STOPPED' })
  await t.rejects(cluster.settle(a.app.locks.acquire('y')), { code: 'ERR_SKEIN_STOPPED' })
  const tookMs = await takeoverMs()
  t.ok(tookMs > 2_900 && tookMs < 3_200, String(tookMs))
  await cluster.settle(stopped)
  t.same(a.warnings, [])
})

for (const timeoutMs of [undefined, 8_000])
  t.test(`a lock that is never released delays a stop until its timeout (${timeoutMs}), and then expires`, async (t) => {
    const { cluster, a, takeoverMs } = await withHeldLock()
    const beganMs = cluster.nowMs
    a.coordinator.finishWork(timeoutMs)
    await cluster.settle(a.coordinator.stop())
    t.equal(Math.round((cluster.nowMs - beganMs) / 1_000) * 1_000, timeoutMs ?? 30_000)
    t.match(a.warnings, [/^lock x: still held when the stop timed out/])
    t.ok((await takeoverMs()) > 5_000)
  })

t.test('work that a stop has aborted may still take a lock to finish', async (t) => {
  const cluster = await SimCluster.open()
  const a = cluster.start('a')
  let isFlushed = false
  a.app.singleton('exporter', async ({ signal }) => {
    await new Promise((resolve) => signal.addEventListener('abort', resolve))
    await using lock = await a.app.locks.acquire('flush')
    isFlushed = !lock.signal.aborted
  })
  await cluster.run(300)
  await cluster.settle(a.coordinator.stop())
  t.ok(isFlushed)
})

t.test('a held lock and an unresponsive cluster give different results', async (t) => {
  const { cluster, b } = await withHeldLock()
  const { locks } = b.app
  t.equal(await cluster.settle(locks.tryAcquire('x')), undefined)
  t.equal(await cluster.settle(locks.tryAcquire('x', { waitMs: 300 })), undefined)
  t.match(await cluster.settle(locks.tryAcquire('free')), { name: 'free' })
  await t.rejects(cluster.settle(locks.acquire('x', { waitMs: 0 })), {
    code: 'ERR_SKEIN_TIMEOUT',
    detail: { reason: 'held', holder: 'a' },
  })
  b.network = 'cut'
  const silent = { code: 'ERR_SKEIN_TIMEOUT', detail: { reason: 'no-answer' } }
  await t.rejects(cluster.settle(locks.tryAcquire('y')), silent)
  await t.rejects(cluster.settle(locks.acquire('y', { waitMs: 0 })), silent)
})

t.test('in a burst of locks the excess waits in order, and a request that was given up is never sent', async (t) => {
  const { cluster, b } = await withHeldLock()
  await cluster.settle(b.app.locks.acquire('opens the lease'))
  const entries = cluster.harness.log.length
  const burst = Array.from({ length: 1_500 }, (_, at) => b.app.locks.acquire(`lock-${at}`))
  const cancel = new AbortController()
  const last = t.rejects(b.app.locks.acquire('last', { signal: cancel.signal }), { code: 'ERR_SKEIN_ABORTED' })
  await cluster.run(20)
  t.ok(cluster.harness.log.length - entries <= 512)
  cancel.abort()
  const fences = (await cluster.settle(Promise.all(burst))).map(({ fence }) => Number(fence))
  await last
  await cluster.run(200)
  t.same(
    fences,
    fences.toSorted((x, y) => x - y),
  )
  t.equal(cluster.harness.log.length - entries, 1_500)
})

t.test(
  'time spent queued behind a burst does not cause a timeout, but an unresponsive cluster still fails every call',
  async (t) => {
    const { cluster, b } = await withHeldLock()
    await cluster.settle(b.app.locks.acquire('opens the lease'))
    const burst = (name: string) =>
      Promise.allSettled(Array.from({ length: 1_100 }, (_, at) => b.app.locks.acquire(`${name}-${at}`)))
    const { handlers } = cluster.leader
    const slowly: (typeof handlers)['claims.ask'] = (request, head) =>
      pause(b.clock, 3_000).then(() => handlers['claims.ask'](request, head))
    // Send b's calls to a leader that takes 3 s for each lock request.
    b.stuckWith = { ...cluster.leader, handlers: { ...handlers, 'claims.ask': slowly } }
    b.responseTimeoutMs = 5_000
    t.ok((await cluster.settle(burst('slow'))).every(({ status }) => status === 'fulfilled'))
    b.network = 'cut'
    t.ok((await cluster.settle(burst('cut'))).every(({ status }) => status === 'rejected'))
  },
)

t.test('a signal that is first read after the release gives the release as its reason', async (t) => {
  const { cluster, a, lock } = await withHeldLock()
  await cluster.settle(lock.release())
  a.network = 'cut'
  await cluster.run(31_000)
  t.match(lock.signal.reason, { code: 'ERR_SKEIN_ABORTED', message: 'lock x was released' })
  t.equal(lock.signal, { ...lock }.signal, 'a copy of the lock has the same signal')
})

t.test('a signal that is first read after the loss gives the loss as its reason, despite a release', async (t) => {
  const { cluster, a, lock } = await withHeldLock()
  a.network = 'cut'
  await cluster.run(11_000)
  await cluster.settle(lock.release())
  t.match(lock.signal.reason, { code: 'ERR_SKEIN_LEASE_LOST' })
})
