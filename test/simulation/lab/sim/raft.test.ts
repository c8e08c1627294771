/**
 * Runs the Raft core in the deterministic simulator, on the first 10% of the seeds. raft-more-seeds.test.ts runs the rest.
 *
 * Each seed determines a cluster, its workload and its faults, such as message loss, partitions, crashes, disk errors and clock
 * skew. The simulator checks throughout that a term has at most one leader, committed entries survive, all nodes apply the same
 * entries, and reads are not stale. Once the faults end, the group must commit and converge. `runAll` returns each violation in
 * `failures`, and totals the elections, commits, reads and so on in `counts`.
 */
import t from 'tap'
import { simulate } from '../../../../lib/lab/sim/index.js'
import { knownSeeds } from './raft-seeds.js'
import { runAll, seedsBetween } from './test-seeds.js'

t.test('every invariant holds on the first tenth of the seeds', (t) => {
  const { failures, events, counts } = runAll(seedsBetween(0, 10))
  t.comment(`${events} events, ${JSON.stringify(counts)}`)
  t.same(failures, [])
  for (const [name, count] of Object.entries(counts)) t.ok(count > 0, `the runs are not idle: ${name}`)
  t.end()
})

t.test('every invariant holds on the regression seeds', (t) => {
  t.same(runAll(knownSeeds).failures, [])
  t.end()
})

t.test('a seed gives the same run every time, event for event', (t) => {
  for (const seed of [7, 8, 9]) t.same(traceOf(seed), traceOf(seed))
  t.notSame(traceOf(7), traceOf(8))
  t.end()
})

function traceOf(seed: number): readonly string[] {
  const lines: string[] = []
  simulate({ seed, eventsMax: 500, trace: (line) => lines.push(line) })
  return lines
}
