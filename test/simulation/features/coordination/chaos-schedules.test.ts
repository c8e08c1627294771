// Tests recurring queue jobs in a cluster simulated in virtual time. `playFaults` kills, pauses and disconnects the app's
// processes by seed, and this test adds slow commits, frequent elections and a clock jump. The Raft log is then replayed to list
// the added jobs. A job's id consists of its schedule and its time, so a repeated id means that a time fired twice.
// SKEIN_SEEDS=500 runs more seeds.
import t from 'tap'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { applyCommand } from '../../../../lib/protocol/store/apply.js'
import { decodeCommand } from '../../../../lib/protocol/store/command-codec.js'
import { Tables } from '../../../../lib/protocol/store/tables.js'
import { SimCluster } from '../../../unit/features/coordination/sim-cluster.js'
import { playFaults } from './sim-faults.js'

const timings = { second: { cron: '* * * * * *' }, third: { cron: '*/3 * * * * *' }, interval: { everyMs: 1_500 } }

/** The id of every job that the log adds. */
function addedBy(log: readonly Uint8Array[]): readonly string[] {
  const [tables, added] = [new Tables(), [] as string[]]
  tables.queues.observe((_, id, job, was) => job !== undefined && was === undefined && added.push(id as string))
  for (const [at, entry] of log.entries()) applyCommand(tables, decodeCommand(entry), at + 1)
  return added
}

async function simulate(seed: number) {
  const cluster = await SimCluster.open(seed)
  const { harness, random } = cluster
  // Commands of a deposed leader commit after its successor has planned the same times, and after their jobs have finished.
  const slowCommits = harness.clock.every(50, () => Object.assign(cluster, { commitMs: random() < 0.1 ? 400 : 0 }))
  const elections = harness.clock.every(1_730, () => {
    cluster.leader.stop()
    cluster.elect()
  })
  const jump = harness.clock.after(5_000 + random() * 30_000, () => {
    cluster.wallShiftMs = 3_600_000
    harness.clock.after(2_500, () => Object.assign(cluster, { wallShiftMs: 0 }))
  })
  // Keep no completed jobs. Otherwise deduplication by id would hide a second job for the same time.
  await harness.submit({ op: 'queue.configure', queue: 'q', settings: { keepCompleted: 0 } })
  await playFaults(cluster, ({ app }) => {
    const queue = createQueue(app, 'q')
    queue.work(() => undefined, { concurrency: 3, leaseMs: 2_000 })
    return Promise.allSettled(Object.entries(timings).map(([id, timing]) => queue.schedule(id, app.id, timing)))
  })
  for (const cancel of [slowCommits, elections, jump]) cancel()
  cluster.commitMs = 0
  await cluster.run(30_000)
  const before = addedBy(harness.log).length
  await cluster.run(10_000)
  const added = addedBy(harness.log)
  return {
    count: before,
    twice: added.filter((id, at) => added.indexOf(id) !== at),
    stopped: Object.keys(timings).filter((name) => !added.slice(before).some((id) => id.startsWith(name))),
  }
}

t.setTimeout(3_600_000)

t.test('no scheduled time adds two jobs, and every schedule goes on afterwards', async (t) => {
  for (let seed = 1; seed <= Number(process.env.SKEIN_SEEDS ?? 3); seed++) {
    const { count, twice, stopped } = await simulate(seed)
    t.strictSame(twice, [], `seed ${seed}: no time adds two jobs`)
    t.strictSame([stopped, count > 60], [[], true], `seed ${seed}: the schedules go on`)
  }
})
