/**
 * Simulates a platform redeploying an app that embeds skein managers, with real Raft on a virtual clock. Each seed runs every
 * deploy pattern (rolling, blue/green, stop first and others) with kept, empty and no disks, and with client-only instances. The
 * seed selects clean stops or kills, and every fifth seed adds pauses and partitions.
 *
 * `failures(count, firstSeed)` yields a line for each run in which a term has two leaders, logs diverge, a surviving cluster
 * loses an acknowledged write, or the logged recovery steps do not work. Without injected faults, the outcome (such as "nothing
 * lost") must also be the expected one. `withTable` regenerates the guide's table of those outcomes.
 */
import { readFileSync } from 'node:fs'
import t from 'tap'
import { failures, guide, withTable } from './matrix.js'

t.test('every deploy pattern has its expected outcome', async (t) => {
  t.strictSame([...failures(5)], [])
})

t.test('the table in the guide is current', async (t) => {
  const text = readFileSync(guide, 'utf8')
  t.match(text, /^\| Pattern /m)
  t.equal(text, withTable(text), 'npm run app-deploys -- --write regenerates it')
})

t.test('managers that stop together on slow disks do not pass leadership back and forth', async (t) => {
  // Seed 38 produces this scenario.
  t.strictSame([...failures(1, 38)], [])
})
