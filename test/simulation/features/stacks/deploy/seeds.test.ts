/**
 * Races concurrent deploys of one stack on three simulated hosts. `SKEIN_DEPLOY_SEED` replays a single seed.
 *
 * For each seed, `raceSeeds(t, first, last)` starts two or three overlapping deploys, with random renames, prunes, slow builds,
 * crashing versions, and stalled or killed clients. It fails the test unless the deploy that began last succeeds, and the
 * services and running containers then match its file. That deploy may fail only if it has a crashing version. It returns the
 * outcomes of all deploys; `overtaken` means rejected in favour of a later one.
 */
import t from 'tap'
import { raceSeeds } from './race-seeds.js'

t.test('the deploy that began last wins, and the stack matches its file', async (t) => {
  const only = process.env.SKEIN_DEPLOY_SEED
  const endings = await raceSeeds(t, Number(only ?? 1), Number(only ?? 10))
  t.ok(only === undefined ? endings.has('overtaken') && endings.has('succeeded') : endings.size > 0)
})
