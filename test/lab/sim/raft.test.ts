/**
 * Runs the Raft core in the deterministic simulator, which derives a workload and faults from each seed and checks Raft's
 * invariants. raft-more-seeds.test.ts runs the remaining seeds.
 */
import t from 'tap'
import { simulate } from '../../../lib/lab/sim/index.js'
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
