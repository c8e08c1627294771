/**
 * Tests jobs, the services whose tasks run to completion, once or on a schedule.
 *
 * `JobCluster` simulates the nodes n0 to n2. `after(ms)` jumps ahead and then plans, `end` finishes a service's running tasks,
 * `where` names their nodes, `make` sets a node's availability, and `behindMs` sets the wall clock back. `picture` lists tasks as
 * `slot.generation desired observed`.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { retryFailedOps } from '../../../../lib/control/orchestrator/index.js'
import { oneOffRetentionMs } from '../../../../lib/control/orchestrator/jobs/plan-runs.js'
import { settledRunOf } from '../../../../lib/control/orchestrator/jobs/run.js'
import { rowsToBackUp } from '../../../../lib/features/backup/backup-rows.js'
import { oneOffLabel } from '../../../../lib/model/spec/one-off.js'
import type { ServiceShape } from './bench-cluster.js'
import { JobCluster } from './job-cluster.js'

const minuteMs = 60_000
const everyMinute = { job: {}, schedule: { cron: '* * * * *' } }

function started(shape: ServiceShape): { cluster: JobCluster; job: string } {
  const cluster = new JobCluster()
  const job = cluster.service('job', shape)
  cluster.settle()
  return { cluster, job }
}

await t.test('a job that has succeeded is not read again until it changes', async (t) => {
  const { cluster, job } = started({ mode: { job: {} } })
  // The number of succeeded tasks in the cached result of the finished job. Undefined if there is no valid cached result.
  const settled = () => settledRunOf(cluster.tables, cluster.tables.service(job)!)?.succeeded.length
  cluster.end(job, 'complete')
  t.equal(settled(), 1)
  cluster.update(job, { mode: { job: { completions: 2 } } })
  cluster.settle()
  t.equal(settled(), undefined)
  cluster.end(job, 'complete')
  t.equal(settled(), 2)
  cluster.apply({ op: 'tasks.remove', tasks: [cluster.tasks(job)[0]!.handle] })
  t.equal(settled(), undefined)
})

await t.test('through failures and drains, a job keeps to `parallel` and succeeds once in each slot', async (t) => {
  const size = fc.integer({ min: 1, max: 5 })
  const events = fc.array(fc.constantFrom('complete', 'failed', 'drain', 'active', 'wait'), { maxLength: 20, size: 'max' })
  const property = fc.property(size, size, events, (completions, parallel, events) => {
    // The job has one slot for each of its `completions`, and a slot's task is restarted until it succeeds.
    const { cluster, job } = started({ mode: { job: { completions, parallel } }, restart: { when: 'any', attemptsMax: 0 } })
    const done: number[] = []
    for (const what of [...events, ...Array.from({ length: 5 }, () => ['wait', 'complete'] as const).flat()]) {
      const [task] = cluster.running(job)
      if (what === 'wait') cluster.settleWithin(600_000)
      else if (what === 'drain' || what === 'active') cluster.make('n0', what)
      else if (task) cluster.observe(task, what)
      if (task && what === 'complete') done.push(task.slot)
      cluster.settle()
      if (cluster.running(job).length > parallel) return false
    }
    return done.length === completions && new Set(done).size === completions && cluster.present(job).job?.state === 'succeeded'
  })
  await t.resolves(fc.assert(property, { numRuns: 30, seed: 1 }))
})

await t.test('a job fails after three restarts of a slot, and a new deploy continues with that slot', async (t) => {
  const { cluster, job } = started({ mode: { job: { completions: 3 } } })
  cluster.end(job, 'complete')
  for (let attempt = 0; attempt < 4; attempt++) {
    cluster.settleWithin()
    t.equal(cluster.present(job).job?.state, 'running')
    cluster.end(job, 'failed')
  }
  const { runs, ...status } = cluster.present(job).job ?? {}
  t.same(status, { state: 'failed', completed: 1, exitCode: 1 })
  t.match(runs, [{ state: 'failed', exitCode: 1 }])
  t.same(cluster.inSlot(job, 3), [])
  // This is what deploying the unchanged spec does.
  cluster.apply(...retryFailedOps(cluster.tables, job))
  cluster.settle()
  t.same(
    cluster.running(job).map(({ slot }) => slot),
    [2],
  )
})

await t.test('a finished job runs again for a new command or a restart, and not for a label', async (t) => {
  const mode = { job: { completions: 1 } }
  const { cluster, job } = started({ mode })
  const runs = (): number => {
    cluster.settle()
    cluster.end(job, 'complete')
    return cluster.tasks(job).length
  }
  t.equal(runs(), 1)
  cluster.update(job, { mode, labels: { a: 'b' } })
  t.equal(runs(), 1)
  cluster.update(job, { mode, task: { command: ['new'] } })
  t.equal(runs(), 2)
  cluster.apply({ op: 'service.restart', id: job, tasks: 'all' })
  t.equal(runs(), 3)
})

await t.test('a global job runs once on each node, also on a late one, and counts its attempts', async (t) => {
  const { cluster, job } = started({ mode: { job: 'global' }, restart: { attemptsMax: 1, delayMs: 0 } })
  t.equal(cluster.where(job), 'n0 n1 n2')
  cluster.end(job, 'complete')
  cluster.make('n0', 'drain')
  cluster.node('late')
  cluster.make('n0', 'active')
  for (let attempt = 0; attempt < 2; attempt++) {
    t.equal(cluster.where(job), 'late')
    cluster.end(job, 'failed')
    cluster.settleWithin()
  }
  t.has(cluster.present(job).job, { state: 'failed', completed: 3 })
})

await t.test(
  'a schedule skips the times that fall during a run, and runs once for all the times missed without a leader',
  async (t) => {
    const { cluster, job } = started({ mode: everyMinute })
    t.equal(cluster.present(job).job?.state, 'scheduled')
    cluster.after(minuteMs)
    cluster.after(3 * minuteMs)
    cluster.end(job, 'complete')
    t.same(cluster.picture(job), ['1.1 shutdown complete'])
    cluster.after(100 * minuteMs)
    cluster.end(job, 'complete')
    t.equal(cluster.tasks(job).length, 2)
    for (let run = 0; run < 10; run++) {
      cluster.after(minuteMs)
      cluster.end(job, 'complete')
    }
    // The task history keeps the last five runs.
    t.same(
      cluster.tasks(job).map(({ generation }) => generation),
      [8, 9, 10, 11, 12],
    )
  },
)

await t.test('`replace` ends the earlier run before the next run starts', async (t) => {
  const { cluster, job } = started({ mode: { job: {}, schedule: { cron: '* * * * *', overlap: 'replace' } } })
  cluster.after(minuteMs)
  cluster.nowMs += minuteMs
  cluster.plan()
  t.same(cluster.picture(job), ['1.1 shutdown running'])
  cluster.settle()
  t.same(cluster.picture(job), ['1.1 shutdown shutdown', '1.2 running running'])
})

await t.test('an update, a repeated command, a clock set back and a new node start no scheduled run', async (t) => {
  const mode = { ...everyMinute, job: 'global' as const }
  const { cluster, job } = started({ mode })
  cluster.after(minuteMs)
  cluster.update(job, { mode, task: { command: ['new'] } })
  cluster.settle()
  cluster.end(job, 'complete')
  cluster.apply({ op: 'job.start', id: job, specVersion: 1, wallMs: cluster.nowMs })
  cluster.node('n3')
  cluster.behindMs = 2 * minuteMs
  cluster.after(2 * minuteMs)
  t.equal(cluster.tasks(job).length, 3)
  cluster.after(minuteMs)
  const commands = cluster.running(job).flatMap(({ specVersion }) => cluster.tables.spec(job, specVersion)?.task.command)
  t.same(commands, ['new', 'new', 'new', 'new'])
})

await t.test('a one-off job stays out of backups, and the leader removes it if its caller does not', async (t) => {
  const { cluster, job } = started({ mode: { job: {} }, labels: { [oneOffLabel]: 'true' } })
  t.same([...rowsToBackUp([{ kind: 'service', key: job, record: cluster.tables.service(job) }], ({ sealed }) => sealed)], [])
  cluster.after(2 * oneOffRetentionMs)
  cluster.end(job, 'complete')
  t.ok(cluster.tables.service(job))
  cluster.after(oneOffRetentionMs)
  t.same([cluster.tables.service(job), cluster.tasks(job)], [undefined, []])
})
