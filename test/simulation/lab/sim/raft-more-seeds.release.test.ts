/**
 * Runs the Raft core in the deterministic simulator on the last 90% of the seeds (10,000 by default). raft.test.ts runs the first
 * 10%.
 *
 * Each seed determines a cluster, its workload and its faults, such as message loss, partitions, crashes, disk errors and clock
 * skew. The simulator checks throughout that a term has at most one leader, committed entries survive, all nodes apply the same
 * entries, and reads are not stale. Once the faults end, the group must commit and converge. `runAll` returns each violation in
 * `failures`, with a command to replay it.
 */
import t from 'tap'
import { runAll, seedsBetween } from './test-seeds.js'

t.test('every invariant holds on the remaining seeds', (t) => {
  const { failures, events, counts } = runAll(seedsBetween(10, 100))
  t.comment(`${events} events, ${JSON.stringify(counts)}`)
  t.same(failures, [])
  t.end()
})
