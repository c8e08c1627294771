// Tests what happens to queue jobs whose worker stops or blocks its event loop. Also tests `promote`, which ends a job's delay,
// and the results of jobs that are not kept. A worker holds its jobs under a lease, which expires after 10 s without renewal. If
// that happens on a manager whose process lives, the job is "reserved": it is not retried elsewhere for a while.
//
// `open()` gives a cluster in virtual time. `queue`, `ofA`
// and `ofB` are one queue's handles for a producer and for the processes `a` and `b`. `cluster.settle` advances time until a
// promise settles. Pausing a process simulates a blocked event loop.
import t from 'tap'
import { pause } from '../../../../lib/base/pause.js'
import { createQueue, type Job, type WorkOptions } from '../../../../lib/features/queues/index.js'
import { findQueues } from '../../../../lib/features/queues/leader/problems.js'
import type { SimCluster, SimProcess } from '../coordination/sim-cluster.js'
import { open, untilAborted } from './support.js'

/**
 * Starts a worker on each of the two nodes in `ids`, where m and n are managers. Each start of the job `slow` blocks its process
 * for `blockMs`.
 */
async function blocking(ids: string, blockMs: number, { listens = false, o = {} as WorkOptions } = {}) {
  const sim = await open()
  const { cluster, queue } = sim
  const [starts, unblocked] = [[] as string[], [] as SimProcess[]]
  const work = (process: SimProcess) =>
    createQueue(process.app, 'q').work(async ({ id, signal }) => {
      starts.push(`${id}@${process.app.id}`)
      if (id !== 'slow') return
      if (listens) signal.addEventListener('abort', () => undefined)
      process.pause()
      cluster.harness.clock.after(blockMs, () => unblocked.push(process))
      await pause(process.clock, blockMs)
    }, o)
  const [first, second] = [...ids].map((id) => cluster.start(id)) as [SimProcess, SimProcess]
  work(first)
  await cluster.settle(queue.add(1, { id: 'slow', group: 'g' }))
  await cluster.run(200)
  work(second)
  const run = async (forMs: number): Promise<void> => {
    for (let passedMs = 0; passedMs < forMs; passedMs += 500) {
      await cluster.run(500)
      for (const process of unblocked.splice(0)) await process.resume()
    }
  }
  return { ...sim, first, starts, run }
}

function jumpClock({ harness: { store } }: SimCluster, byMs: number): void {
  store.time.advanceTo(store.time.now() + byMs)
}

for (const blockMs of [8_000, 9_500, 12_000, 45_000])
  t.test(`a job that blocks for ${blockMs} ms runs once on managers, and otherwise at most twice`, async (t) => {
    // Each row has the nodes, whether the handler listens to its abort signal, and the most starts allowed.
    for (const [ids, listens, most] of [
      ['mn', false, 1],
      ['mn', true, 2],
      ['ab', false, 2],
      ['ab', true, 2],
    ] as const) {
      const { run, starts, jobOf } = await blocking(ids, blockMs, { listens })
      await run(2 * blockMs + 12_000)
      t.equal((await jobOf('slow')).state, 'completed')
      t.ok(starts.length <= most, `${starts.join()} ${listens ? 'with' : 'without'} a listener`)
    }
  })

// A handler that could have seen an abort may have returned early, so its return does not count as a success. The cron job here
// runs only when `duties.run` requests it.
for (const watch of ['reads', 'listens', 'ignores'] as const)
  t.test(`work that loses its lease and ${watch} only a lock's signal is done only if it has finished`, async (t) => {
    const { cluster, a, b, queue, ofA, jobOf } = await open()
    const work = (name: string) =>
      a.app.locks.with(name, async ({ signal }) => {
        if (watch === 'listens') return await pause(a.clock, 20_000, signal)
        for (let step = 0; step < 20 && !(watch === 'reads' && signal.aborted); step++) await pause(a.clock, 1_000)
      })
    const worker = ofA.work(() => work('of-job'))
    a.app.cron('report', '0 0 29 2 *', () => work('of-run'))
    await cluster.settle(queue.add(1, { id: 'one' }))
    await cluster.settle(a.app.duties.run('report'))
    await cluster.run(1_000)
    await cluster.settle(queue.pause())
    a.network = 'cut'
    await cluster.run(15_000)
    a.network = 'up'
    await cluster.run(20_000)
    const report = (await cluster.settle(b.app.duties.list())).items.find(({ name }) => name === 'report')
    t.same(
      [(await jobOf('one')).state, report?.runs[0]?.outcome],
      watch === 'ignores' ? ['completed', 'ok'] : ['waiting', 'lost'],
    )
    await cluster.settle(worker.stop())
  })

// Only the lock's short lease expires. With `outlives`, the lock belongs to unrelated work that began earlier.
for (const watch of ['reads', 'ignores', 'outlives'] as const)
  t.test(`work that keeps its lease and ${watch} a lost lock fails only if it may have given up`, async (t) => {
    const { cluster, a, b, queue, ofA, jobOf } = await open()
    const hold = (name: string) =>
      a.app.locks.with(
        name,
        async ({ signal }) => {
          for (let step = 0; step < 20 && !(watch !== 'ignores' && signal.aborted); step++) await pause(a.clock, 1_000)
        },
        { leaseMs: 2_000 },
      )
    const earlier = watch === 'outlives' ? hold('of-others') : undefined
    await cluster.run(500)
    const work = (name: string) => (earlier ? pause(a.clock, 20_000) : hold(name))
    const worker = ofA.work(() => work('of-job'), { leaseMs: 60_000 })
    a.app.cron('report', '0 0 29 2 *', () => work('of-run'), { leaseMs: 60_000 })
    await cluster.settle(queue.add(1, { id: 'one', attemptsMax: 1 }))
    await cluster.settle(a.app.duties.run('report'))
    await cluster.run(1_000)
    a.network = 'cut'
    await cluster.run(4_000)
    a.network = 'up'
    await cluster.run(30_000)
    const report = (await cluster.settle(b.app.duties.list())).items.find(({ name }) => name === 'report')
    t.same([(await jobOf('one')).state, report?.runs[0]?.outcome], watch === 'reads' ? ['dead', 'failed'] : ['completed', 'ok'])
    await cluster.settle(worker.stop())
  })

t.test('a reserved job is released only by its timeout, not by promote, a clock jump, an election or a restart', async (t) => {
  const { cluster, queue, starts, jobOf } = await blocking('mn', 3_600_000)
  await cluster.settle(
    queue.addMany([
      { id: 'next', data: 1, group: 'g' },
      { id: 'later', data: 1, delayMs: 600_000 },
    ]),
  )
  await cluster.run(11_000)
  t.equal(await cluster.settle(queue.promote('slow')), false)
  jumpClock(cluster, 3_600_000)
  await cluster.run(2_000)
  await cluster.restart()
  cluster.elect()
  await cluster.run(55_000)
  t.same([starts, (await jobOf('slow')).state, (await jobOf('next')).state], [['slow@m', 'later@n'], 'delayed', 'blocked'])
  await cluster.run(8_000)
  t.equal(starts.at(-1), 'slow@n')
})

t.test('a reservation ends with the process, also if a new one has its port', async (t) => {
  for (const end of ['kill', 'cut', 'restart'] as const) {
    const { cluster, first, starts } = await blocking('mn', 3_600_000)
    await cluster.run(11_000)
    if (end === 'cut') first.network = 'cut'
    else first.kill()
    if (end === 'restart') cluster.start('m')
    await cluster.run(2_000)
    t.same(starts, ['slow@m', 'slow@n'], end)
  }
})

t.test('nothing is reserved for a manager that has restarted', async (t) => {
  const { cluster, first, starts } = await blocking('mn', 3_600_000)
  first.kill()
  cluster.start('m')
  await cluster.run(10_500)
  t.same(starts, ['slow@m', 'slow@n'])
})

t.test('an explicit leaseMs reserves nothing', async (t) => {
  const { cluster, starts } = await blocking('mn', 3_600_000, { o: { leaseMs: 10_000 } })
  await cluster.run(11_000)
  t.same(starts, ['slow@m', 'slow@n'])
})

t.test('a worker that has blocked uses a longer lease for ten minutes, and is listed as a problem meanwhile', async (t) => {
  const { cluster, run } = await blocking('mn', 12_000)
  const { store } = cluster.harness
  // Returns the lengths of m's leases, and for each alert whether it advises running the peer in a worker thread.
  const check = () => {
    const hasBlockedWorker = (key: string) => cluster.leader.queues.workers.hasBlockedWorker(key)
    const problems = findQueues({ view: store.view(), workersOf: () => 1, hasBlockedWorker } as never)
    const leases = [...store.view().leases.all()].filter(({ node }) => node === 'm')
    return [leases.map(({ ttlMs }) => ttlMs), Array.from(problems, ({ remedy }) => /thread: true/.test(remedy ?? ''))]
  }
  await run(15_000)
  t.same(check(), [[60_000], [true]])
  await cluster.run(640_000)
  t.same(check(), [[10_000], []])
})

// A job whose lease has expired is retried under a longer one, so its next worker holds two leases.
t.test('a job under a second lease shares the concurrency of its worker, which counts once', async (t) => {
  const { cluster, a, b, queue, ofA, ofB } = await open()
  const leases = new Map<string, number | undefined>()
  let [running, most] = [0, 0]
  ofA.work(untilAborted)
  await cluster.settle(queue.add(1, { id: 'lost' }))
  await cluster.run(200)
  a.network = 'cut'
  a.breakLink()
  const handle = async ({ id, data }: Job) => {
    const { queues, leases: all } = cluster.harness.store.view()
    leases.set(id, all.lease(queues.index('q').get(id)?.hold?.lease ?? '')?.ttlMs)
    most = Math.max(most, ++running)
    await pause(b.clock, data === 1 ? 10_000 : 15_000)
    running--
  }
  ofB.work(handle, { concurrency: 2 })
  await cluster.settle(queue.add(2, { id: 'before' }))
  await cluster.run(13_000)
  await cluster.settle(queue.addMany(['x', 'y'].map((id) => ({ id, data: 2 }))))
  t.equal(cluster.leader.queues.workers.workersOf('q'), 1)
  await cluster.run(25_000)
  t.same([Object.fromEntries(leases), most], [{ before: 10_000, lost: 60_000, x: 10_000, y: 10_000 }, 2])
  t.equal((await cluster.settle(queue.status())).counts.completed, 4)
})

t.test('kills during a stop use up no attempts, and crashes still do', async (t) => {
  // Each row has what is stopping when the process is killed, and the job's state after four kills. `dead` means failed for good.
  for (const [stop, state] of [
    ['process', 'waiting'],
    ['worker', 'waiting'],
    ['another worker', 'dead'],
  ] as const) {
    const { cluster, queue, jobOf } = await open()
    await cluster.settle(queue.add(1, { id: 'long', attemptsMax: 3 }))
    for (let restarts = 0; restarts < 4; restarts++) {
      const process = cluster.start('c')
      const [own, other] = ['q', 'other'].map((name) => createQueue(process.app, name).work(untilAborted))
      await cluster.settle(createQueue(process.app, 'other').add(1))
      await cluster.run(300)
      void { process: process.coordinator, worker: own, 'another worker': other }[stop]?.stop()
      await cluster.run(300)
      process.kill()
      await cluster.run(1_000)
    }
    t.equal((await jobOf('long')).state, state, stop)
  }
})

t.test('stops use up none of the five starts of a cron run, and hold up no singleton', async (t) => {
  const { cluster } = await open()
  const events: string[] = []
  const until = async (name: string, signal: AbortSignal) =>
    events.push(await pause(cluster.harness.clock, 1e6, signal).then(() => name))
  for (let restarts = 0; restarts < 12; restarts++) {
    const { app, coordinator } = cluster.start('c')
    app.cron('report', '0 0 29 2 *', ({ signal }) => until('run', signal), { missed: 'run-once' })
    app.singleton('poller', ({ signal }) => until('singleton', signal))
    if (restarts === 0) await cluster.settle(app.duties.run('report'))
    await cluster.run(500)
    await cluster.settle(coordinator.stop())
  }
  t.equal(events.join(), new Array(12).fill('singleton,run').join())
})

t.test('work that returns without having seen the abort of a stop is a success', async (t) => {
  const { cluster, a, b, queue, ofA, jobOf } = await open()
  ofA.work(() => pause(a.clock, 3_700), { stopMs: 3_000 })
  a.app.cron('unaware', '0 0 29 2 *', () => pause(a.clock, 3_700))
  b.app.cron('locking', '0 0 29 2 *', () => b.app.locks.with('lock', ({ signal }) => pause(b.clock, 1e6, signal)))
  await cluster.settle(Promise.all([queue.add(1, { id: 'one' }), a.app.duties.run('unaware'), b.app.duties.run('locking')]))
  await cluster.run(200)
  for (const { coordinator } of [a, b]) coordinator.finishWork(3_000)
  await cluster.settle(Promise.all([a.coordinator.stop(), b.coordinator.stop()]))
  const { items } = await cluster.settle(cluster.start('c').app.duties.list())
  t.equal((await jobOf('one')).state, 'completed')
  t.same(
    items.map(({ name, runs }) => `${name} ${runs[0]?.outcome}`),
    ['locking lost', 'unaware ok'],
  )
})

t.test('promote ends a delay, and respects groups and a pause', async (t) => {
  const { cluster, queue, ofA } = await open()
  const starts: string[] = []
  const promote = (id: string) => cluster.settle(queue.promote(id))
  ofA.work(({ id }) => void starts.push(id))
  await cluster.settle(queue.pause())
  await cluster.settle(queue.addMany(['head', 'tail'].map((id) => ({ id, data: 1, group: 'g', delayMs: 3_600_000 }))))
  void queue.add(1, { id: 'alone', delayMs: 3_600_000 })
  t.same(
    [await promote('alone'), await promote('alone'), await promote('tail'), await promote('none')],
    [true, false, true, false],
  )
  await cluster.run(500)
  t.same(starts, [])
  await cluster.settle(queue.resume())
  await cluster.run(500)
  t.same(starts, ['alone'])
  await promote('head')
  await cluster.run(500)
  t.same(starts, ['alone', 'head', 'tail'])
  await t.rejects(queue.promote(7 as never), { message: /promote: id: expected text/ })
})

t.test('overdue jobs start promptly after the clock jumps, and no others', async (t) => {
  const { cluster, queue, ofA } = await open()
  const starts: string[] = []
  ofA.work(({ id }) => void starts.push(id))
  await cluster.settle(queue.addMany([3_600, 3_610].map((seconds) => ({ id: `${seconds}`, data: 1, delayMs: seconds * 1_000 }))))
  await cluster.run(500)
  jumpClock(cluster, 3_600_000)
  await cluster.run(2_000)
  t.same(starts, ['3600'])
  await cluster.run(9_000)
  t.same(starts, ['3600', '3610'])
})

t.test('the outcome of a job that is not kept can be read for a minute, also from the next leader', async (t) => {
  const { cluster, queue, ofA } = await open()
  await cluster.settle(queue.configure({ keepCompleted: 0, keepDead: 0 }))
  const worker = ofA.work(({ data }) => data ?? Promise.reject(new Error('no data')))
  const added = await cluster.settle(
    queue.addMany([
      { data: 7, id: 'good' },
      { data: null, attemptsMax: 1 },
      { data: 8, id: 'reused' },
    ]),
  )
  await cluster.run(500)
  await cluster.settle(worker.stop())
  await cluster.settle(Promise.all([queue.add(9, { id: 'reused' }), queue.remove('reused')]))
  cluster.elect()
  t.match(await cluster.settle(Promise.allSettled(added.map((job) => job.result()))), [
    { value: 7 },
    { reason: { code: 'ERR_SKEIN_JOB_FAILED' } },
    { value: 8 },
  ])
  await t.rejects(cluster.settle(queue.result('reused')), { code: 'ERR_SKEIN_NOT_FOUND' })
  t.equal(await cluster.settle(queue.get('good')), undefined)
  await cluster.run(60_000)
  await t.rejects(cluster.settle(queue.result('good')), { code: 'ERR_SKEIN_NOT_FOUND' })
})

t.test('stop works as a listener, and rejects other text', async (t) => {
  const { cluster, queue, ofA, jobOf } = await open()
  for (const event of ['SIGTERM', new Event('abort')]) {
    const { stop } = ofA.work(() => undefined)
    await t.rejects(stop('5s' as never), { code: 'ERR_SKEIN_INVALID_OPTION' })
    await cluster.settle(stop(event as never))
  }
  await cluster.settle(queue.add(1, { id: 'one' }))
  await cluster.run(1_000)
  t.equal((await jobOf('one')).state, 'waiting')
})
