/**
 * Races concurrent deploys of one stack on a simulated cluster. `raceSeeds(t, first, last)` runs a range of seeds, and returns
 * the outcomes that the deploys had. `SKEIN_DEPLOY_SEED` replays a single seed.
 */
import t from 'tap'
import { raceSeeds } from './race-seeds.js'

t.test('the deploy that began last wins, and the stack matches its file', async (t) => {
  const only = process.env.SKEIN_DEPLOY_SEED
  const endings = await raceSeeds(t, Number(only ?? 1), Number(only ?? 10))
  t.ok(only === undefined ? endings.has('overtaken') && endings.has('succeeded') : endings.size > 0)
})

t.test('a rename succeeds while the old service is being rolled back', async (t) => {
  t.ok((await raceSeeds(t, 83, 83)).has('succeeded'))
})
