/**
 * Races concurrent deploys of one stack on three simulated hosts, once for each of the seeds 11 to 110.
 *
 * Each seed starts two or three overlapping deploys, with random renames, prunes, slow builds, crashing versions, and stalled or
 * killed clients. `raceSeeds` fails the test unless the deploy that began last succeeds, and the services and running containers
 * then match its file. That deploy may fail only if it has a crashing version. `raceSeeds` returns the outcomes of all deploys,
 * and each must occur; `overtaken` means rejected in favour of a later deploy.
 */
import t from 'tap'
import { raceSeeds } from './race-seeds.js'

t.test('the deploy that began last wins under many more seeds', async (t) => {
  const endings = await raceSeeds(t, 11, 110)
  t.strictSame([...endings].sort(), ['failed', 'killed', 'overtaken', 'succeeded'])
})
