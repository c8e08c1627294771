/**
 * Tests "early takes": the leader assigns a new job to an idle worker before the worker asks. That worker
 * may then be unresponsive, stop, or lose the leader.
 *
 * `open` gives a cluster in virtual time, and handles on one queue: `queue` for a producer, and `ofA` and `ofB` for the processes
 * `a` and `b`.
 */
import t from 'tap'
import { open } from './support.js'

/** Starts two workers that have each run one job. `a` has been idle longer. */
async function withIdleWorkers(options = {}) {
  const fixture = await open()
  const { cluster, queue, ofA, ofB } = fixture
  const starts: { by: string; id: string; attempt: number; atMs: number }[] = []
  const work = (by: string, of: typeof ofA) =>
    of.work(({ id, attempt }) => void starts.push({ by, id, attempt, atMs: cluster.nowMs }), options)
  const workerOfA = work('a', ofA)
  await cluster.run(200)
  const workerOfB = work('b', ofB)
  for (const id of ['first', 'second']) {
    await cluster.run(200)
    await cluster.settle(queue.add(1, { id }))
  }
  await cluster.run(200)
  t.same(
    starts.splice(0).map(({ by }) => by),
    ['a', 'b'],
  )
  const stateOf = (id: string) => cluster.harness.store.view().queues.index('q').get(id)?.state
  /** Resolves in the step in which the job is taken. */
  const addUntilTaken = async (id: string) => {
    void queue.add(1, { id, attemptsMax: 1 })
    for (let steps = 0; stateOf(id) !== 'active' && steps < 100; steps++) await cluster.run(1)
  }
  return { ...fixture, starts, workerOfA, workerOfB, stateOf, addUntilTaken }
}

t.test('a job costs three Raft log entries, as it does when the worker asks', async (t) => {
  const { cluster, queue, starts } = await withIdleWorkers()
  const entries = cluster.harness.log.length
  await cluster.settle(queue.add(1))
  await cluster.run(1_000)
  t.equal(cluster.harness.log.length, entries + 3)
  t.match(starts, [{ by: 'a', attempt: 1 }])
})

t.test('an unresponsive worker delays a job by at most 130 ms, and costs it no attempt', async (t) => {
  const { cluster, queue, a, starts, jobOf } = await withIdleWorkers()
  a.pause()
  const addedMs = cluster.nowMs
  await cluster.settle(queue.add(1, { id: 'job', attemptsMax: 1 }))
  await cluster.run(1_000)
  await a.resume()
  await cluster.run(1_000)
  t.match(starts, [{ by: 'b', attempt: 1 }])
  t.equal(starts.length, 1)
  t.hasStrict(await jobOf('job'), { state: 'completed', attempts: 1 })
  t.ok(starts[0]!.atMs - addedMs <= 130)
})

t.test('a job is not lost with the lease of an unresponsive worker, whenever it is added', async (t) => {
  for (let afterMs = 0; afterMs < 2_400; afterMs += 60) {
    const { cluster, queue, a, starts, jobOf } = await withIdleWorkers({ leaseMs: 2_000 })
    a.network = 'cut'
    await cluster.run(afterMs)
    await cluster.settle(queue.add(1, { id: 'job' }))
    await cluster.run(400)
    t.same([starts.map(({ by }) => by), (await jobOf('job')).errors], [['b'], []], `${afterMs} ms`)
  }
})

t.test('a worker that was slow gets its job if no other has taken it', async (t) => {
  const { cluster, a, workerOfB, starts, stateOf, addUntilTaken } = await withIdleWorkers()
  await cluster.settle(workerOfB.stop())
  a.pause()
  await addUntilTaken('job')
  await cluster.run(500)
  t.equal(stateOf('job'), 'waiting')
  await a.resume()
  await cluster.run(500)
  t.match(starts, [{ by: 'a', attempt: 1 }])
})

t.test('the next leader tells a worker of the job that was taken for it', async (t) => {
  const { cluster, a, starts, addUntilTaken } = await withIdleWorkers()
  a.network = 'cut'
  await addUntilTaken('job')
  const { leader } = cluster
  cluster.elect()
  leader.stop()
  await cluster.run(300)
  a.network = 'up'
  await cluster.run(2_000)
  t.match(starts, [{ by: 'a', attempt: 1 }])
  t.equal(starts.length, 1)
})

t.test('a worker that stops hands the job back, although its lease lives on and the leader has changed', async (t) => {
  const { cluster, a, ofA, workerOfA, starts, stateOf, addUntilTaken } = await withIdleWorkers()
  await cluster.settle(a.app.locks.acquire('keeps the lease'))
  a.network = 'cut'
  await addUntilTaken('job')
  const { leader } = cluster
  cluster.elect()
  leader.stop()
  const stopMs = cluster.nowMs
  await cluster.settle(workerOfA.stop())
  t.ok(cluster.nowMs - stopMs < 1_000, 'an idle worker does not wait long for a leader')
  t.equal(stateOf('job'), 'active')
  a.network = 'up'
  await cluster.run(2_000)
  t.match(starts, [{ by: 'b', attempt: 1 }])
  t.hasStrict((await cluster.settle(ofA.status())).counts, { active: 0, waiting: 0 })
})

t.test("an unresponsive worker uses up none of a queue's rate limit", async (t) => {
  const { cluster, queue, a, starts } = await withIdleWorkers()
  await cluster.settle(queue.configure({ rateMax: 1, rateWindowMs: 60_000 }))
  a.pause()
  await cluster.settle(queue.add(1))
  await cluster.run(500)
  t.match(starts, [{ by: 'b' }])
})

// The job is assigned to a paused worker, which has not received it. Each call must treat it as still waiting.
for (const [call, state] of [
  ['remove', undefined],
  ['purge', undefined],
  ['cancel', 'cancelled'],
  ['pause', 'waiting'],
] as const)
  t.test(`${call} finds a job waiting that its worker has not collected`, async (t) => {
    const { cluster, queue, a, starts, stateOf, addUntilTaken } = await withIdleWorkers()
    a.pause()
    await addUntilTaken('job')
    const calls = {
      remove: () => queue.remove('job'),
      purge: () => queue.purge({ states: ['waiting'] }),
      cancel: () => queue.cancel('job'),
      pause: () => queue.pause(),
    }
    await cluster.settle<unknown>(calls[call]())
    await a.resume()
    await cluster.run(1_000)
    t.same([starts, stateOf('job')], [[], state])
  })

t.test('a worker that is killed delays a job by at most 30 ms', async (t) => {
  const { cluster, queue, a, starts } = await withIdleWorkers()
  a.pause()
  await cluster.settle(queue.add(1))
  a.kill()
  const killedMs = cluster.nowMs
  await cluster.run(1_000)
  t.match(starts, [{ by: 'b', attempt: 1 }])
  t.ok(starts[0]!.atMs - killedMs <= 30)
})
