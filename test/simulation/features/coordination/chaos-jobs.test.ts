// Tests a job queue under seeded faults, in a cluster simulated in virtual time. Each process runs `runJobs`, which adds and
// handles jobs, increments counters with them, and records each step. `playFaults` kills, pauses and disconnects the processes,
// changes the leader and shifts clocks.
//
// `jobViolations` then searches the record for an acknowledged job that never completed, two workers on one job, jobs of a group
// out of order, and wrong counters. SKEIN_SEEDS=500 runs more seeds.
import { setMaxListeners } from 'node:events'
import t from 'tap'
import { createQueue, type WorkOptions } from '../../../../lib/features/queues/index.js'
import { isFinished, jobStates } from '../../../../lib/model/apps/queue.js'
import { SimCluster } from '../../../unit/features/coordination/sim-cluster.js'
import { counterPrefix, type JobHistoryEvent, jobViolations, runJobs } from './job-history.js'
import { playFaults } from './sim-faults.js'

async function simulate(seed: number, clockRate?: number, options?: WorkOptions<number>) {
  const cluster = await SimCluster.open(seed)
  const [history, stopped] = [[] as JobHistoryEvent[], new AbortController()]
  setMaxListeners(0, stopped.signal)
  const record = (event: JobHistoryEvent): void => void history.push(event)
  const recorder = { stopped: stopped.signal, leaseMs: 2_000, nowMs: () => cluster.nowMs, record }
  let starts = 0
  /** The most handlers that one worker ran at once, and the most jobs that its lease held. */
  const most = { running: 0, held: 0 }
  await playFaults(
    cluster,
    ({ app, clock }) => {
      const queue = createQueue<number>({ duties: app.duties, queues: undefined as never }, 'jobs')
      let running = 0
      const work: typeof queue.work = (handler, o) =>
        queue.work(async (job) => {
          const { queues } = cluster.harness.store.view()
          most.held = Math.max(most.held, queues.countHeldBy(queues.index('jobs').get(job.id)?.hold?.lease ?? ''))
          most.running = Math.max(most.running, ++running)
          try {
            return await handler(job)
          } finally {
            running--
          }
        }, o)
      return runJobs({ ...queue, work }, { ...recorder, clock, self: app.id + starts++ }, options)
    },
    clockRate,
  )
  stopped.abort()
  const view = cluster.harness.store.view()
  const open = () => jobStates.filter((state) => !isFinished({ state }) && view.queues.index('jobs').count(state) > 0)
  // A delayed duplicate of an add arrives within 5 s.
  await cluster.run(6_000)
  for (let seconds = 0; seconds < 60 && open().length > 0; seconds++) await cluster.run(1_000)
  const counters = Array.from(view.keys(counterPrefix), ({ key, value }) => [
    key.slice(counterPrefix.length),
    Number(Buffer.from(value)),
  ])
  const completed = view.queues
    .index('jobs')
    .slice('completed', Number.POSITIVE_INFINITY)
    .map(({ id }) => id)
  return {
    history,
    most,
    counts: { counters: Object.fromEntries(counters), completed },
    open: open(),
    totals: view.queues.record('jobs'),
  }
}

t.setTimeout(3_600_000)

t.test('no job is lost or has two workers, groups keep their order, and the counters are exact', async (t) => {
  let lost = 0
  for (let seed = 1; seed <= Number(process.env.SKEIN_SEEDS ?? 4); seed++) {
    const { history, counts, open, totals } = await simulate(seed)
    t.same({ violations: jobViolations(history, counts).slice(0, 5), open }, { violations: [], open: [] }, `seed ${seed}`)
    lost += totals?.lost ?? 0
  }
  t.ok(lost > 0, 'the faults interrupted some attempts')
})

t.test('the same holds with prefetch, and no worker runs more handlers than its concurrency', async (t) => {
  let held = 0
  for (let seed = 1; seed <= Number(process.env.SKEIN_SEEDS ?? 4); seed++) {
    const [concurrency, prefetch] = [1 + (seed % 2), 4]
    const { history, counts, open, most } = await simulate(seed, undefined, { concurrency, prefetch })
    const found = { violations: jobViolations(history, counts).slice(0, 5), open, running: most.running }
    t.same(found, { violations: [], open: [], running: concurrency }, `seed ${seed}`)
    t.ok(most.held <= concurrency + prefetch)
    held = Math.max(held, most.held - concurrency)
  }
  t.equal(held, 4, 'some worker held all the jobs that it may')
})

t.test('the checker finds each kind of violation', async (t) => {
  // These workers' clocks run slowly, so they rely on their leases for too long.
  const { history, counts } = await simulate(3, 0.2)
  t.match(jobViolations(history, counts).join('\n'), /had two workers|of its group/)
  const { job } = history.find(({ type }) => type === 'added')!
  t.match(jobViolations(history, { ...counts, completed: counts.completed.filter((id) => id !== job) }).join('\n'), /is lost/)
  t.match(
    jobViolations(history, { ...counts, counters: { ...counts.counters, [`job/${job}`]: 2 } }).join('\n'),
    /committed 2 times/,
  )
  // A step of a handler, for the job at this position in the group `g`.
  const event = (position: number, atMs: number): JobHistoryEvent => ({
    type: 'act',
    job: `j${position}`,
    line: 'g',
    position,
    attempt: 1,
    run: `r${position}`,
    atMs,
  })
  t.match(jobViolations([event(2, 1), event(1, 2)], counts), ['j1 ran at 2, after j2 of its group'])
})
