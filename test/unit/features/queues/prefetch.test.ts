// Tests prefetched jobs under crashes, partitions and upgrades. test/virtual/features/queues/prefetch.test.ts has the rest.
import t from 'tap'
import { pause } from '../../../../lib/base/pause.js'
import { createQueue } from '../../../../lib/features/queues/index.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { levelRejection } from '../../../../lib/protocol/store/level-reached.js'
import type { SimCluster } from '../coordination/sim-cluster.js'
import { Replica } from './replica.js'
import { open, untilAborted } from './support.js'

const backlog = (length: number) => Array.from({ length }, (_, data) => ({ data, id: String(data), attemptsMax: 1 }))

/** Runs a new process for a while, which crashes at the start of these jobs. */
async function runCrashing(cluster: SimCluster, poison: readonly unknown[]): Promise<void> {
  const process = cluster.start('c')
  const handle = async ({ data }: { data: unknown }): Promise<void> => {
    if (!poison.includes(data)) return
    process.network = 'cut'
    process.kill()
    await new Promise(() => undefined)
  }
  createQueue(process.app, 'q').work(handle, { prefetch: 6, leaseMs: 2_000 })
  await cluster.run(4_000)
  process.kill()
}

for (const poison of [[0], [5], [2, 3, 4], [1, 9, 11]])
  t.test(`only the jobs ${poison}, which crash their process, become dead`, async (t) => {
    const { cluster, queue } = await open()
    await cluster.settle(queue.addMany(backlog(12)))
    for (let starts = 0; starts < 3 * poison.length + 3; starts++) await runCrashing(cluster, poison)
    const { items } = await cluster.settle(queue.list({ state: 'dead' }))
    t.strictSame(new Set(items.map(({ id }) => Number(id))), new Set(poison))
    t.equal((await cluster.settle(queue.status())).counts.completed, 12 - poison.length)
  })

t.test('a job that has lost two workers is stored as completed before the next job can crash the third', async (t) => {
  const { cluster, queue, jobOf } = await open()
  await cluster.settle(queue.add('unlucky', { id: 'unlucky', attemptsMax: 1 }))
  for (let crashes = 0; crashes < 2; crashes++) await runCrashing(cluster, ['unlucky'])
  await cluster.settle(queue.add('poison', { id: 'poison' }))
  await runCrashing(cluster, ['poison'])
  t.match([await jobOf('unlucky'), await jobOf('poison')], [{ state: 'completed' }, { errors: [{ reason: 'lost' }] }])
})

t.test('a worker that has lost its lease starts no held job', async (t) => {
  const { cluster, a, queue, ofA, ofB } = await open()
  await cluster.settle(queue.addMany(backlog(40)))
  const startsMs: number[] = []
  let lostMs = Number.POSITIVE_INFINITY
  ofA.work(
    async (job) => {
      startsMs.push(cluster.nowMs)
      void untilAborted(job).then(() => (lostMs = Math.min(lostMs, cluster.nowMs)))
      await pause(a.clock, 300, job.signal)
    },
    { prefetch: 39, leaseMs: 2_000 },
  )
  await cluster.run(500)
  a.network = 'cut'
  await cluster.run(10_000)
  t.ok(startsMs.length > 2 && startsMs.at(-1)! <= lostMs && startsMs.length < 10, `${startsMs.length} jobs started`)
  ofB.work(() => undefined)
  await cluster.run(5_000)
  t.match(await cluster.settle(queue.status()), { totals: { completed: 40, failed: 0, dead: 0 } })
})

t.test('a new leader leaves held jobs with their worker, and can still take them back', async (t) => {
  const { cluster, a, queue, ofA } = await open()
  await cluster.settle(queue.addMany(backlog(40)))
  const runs: unknown[] = []
  ofA.work(({ data }) => pause(a.clock, 300).then(() => void runs.push(data)), { prefetch: 39 })
  await cluster.run(500)
  cluster.elect()
  await cluster.run(1_000)
  await cluster.settle(queue.pause())
  await cluster.run(1_000)
  t.match(await cluster.settle(queue.status()), { counts: { active: 0, waiting: 40 - runs.length } })
  t.ok(runs.length < 10)
  await cluster.settle(queue.resume())
  await cluster.run(15_000)
  t.strictSame(
    runs,
    backlog(40).map(({ data }) => data),
  )
})

t.test('an exchange that prefetches cannot enter the log before all managers understand it', async (t) => {
  const cluster = { ...new Replica().tables.cluster!, level: 10 }
  const exchange: Op = { op: 'queue.exchange', queue: 'q', lease: 'l', turn: 't', ends: [], take: 1 }
  t.equal(levelRejection(cluster, [], [exchange]), undefined)
  t.ok(levelRejection(cluster, [], [{ ...exchange, prefetch: 1 }]))
})
