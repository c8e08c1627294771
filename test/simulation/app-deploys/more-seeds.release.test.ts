/**
 * Simulates a platform redeploying an app that embeds skein managers, with real Raft on a virtual clock. Each seed runs every
 * deploy pattern (rolling, blue/green, stop first and others) with kept, empty and no disks, and with client-only instances. The
 * seed selects clean stops or kills, and every fifth seed adds pauses and partitions.
 *
 * `failures(count, firstSeed)` yields a line for each run in which a term has two leaders, logs diverge, a surviving cluster
 * loses an acknowledged write, or the logged recovery steps do not work. Without injected faults, the outcome (such as "nothing
 * lost" or "recover from a survivor") must also be the one expected for the pattern.
 */
import t from 'tap'
import { failures } from './matrix.js'

t.test('every deploy pattern has its expected outcome, with 20 more seeds', { timeout: 300_000 }, async (t) => {
  t.strictSame([...failures(20, 5)], [])
})
