/**
 * A longer run of the simulation in which a platform redeploys an app that embeds skein. `failures(count, firstSeed)` yields a
 * line for each simulated deploy that fails its checks.
 */
import t from 'tap'
import { failures } from './matrix.js'

t.test('every deploy pattern has its expected outcome, with 20 more seeds', { timeout: 300_000 }, async (t) => {
  t.strictSame([...failures(20, 5)], [])
})
