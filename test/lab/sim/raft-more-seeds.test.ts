/**
 * Runs the Raft simulator, which injects random faults and checks invariants, on the last 90% of the seeds. raft.test.ts runs the
 * first 10%.
 */
import t from 'tap'
import { runAll, seedsBetween } from './test-seeds.js'

t.test('every invariant holds on the remaining seeds', (t) => {
  const { failures, events, counts } = runAll(seedsBetween(10, 100))
  t.comment(`${events} events, ${JSON.stringify(counts)}`)
  t.same(failures, [])
  t.end()
})
