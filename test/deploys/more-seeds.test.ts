/**
 * Races concurrent deploys of one stack on a simulated cluster, with the seeds 11 to 110, and checks that every possible outcome
 * of a deploy occurs.
 */
import t from 'tap'
import { raceSeeds } from './race-seeds.js'

t.test('the deploy that began last wins under many more seeds', async (t) => {
  const endings = await raceSeeds(t, 11, 110)
  t.strictSame([...endings].sort(), ['failed', 'killed', 'overtaken', 'succeeded'])
})
