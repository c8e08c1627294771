import type { Test } from 'tap'
import { messageOf } from '../../../../../lib/base/errors.js'
import { race } from './race.js'

/**
 * Runs `race` for each seed from `first` to `last`. A race starts two or three overlapping deploys of one stack on a simulated
 * cluster, and throws unless the one that began last wins or fails through its own bad version. Such an error fails the test with
 * a replay command, and the remaining seeds still run.
 *
 * Resolves with the outcomes that occurred: `succeeded`, `failed`, `killed` (its client) or `overtaken` (by a later deploy).
 */
export async function raceSeeds(t: Test, first: number, last: number): Promise<ReadonlySet<string>> {
  const endings = new Set<string>()
  for (let seed = first; seed <= last; seed++) {
    try {
      for (const ending of await race(seed)) endings.add(ending)
    } catch (error) {
      const replay = `SKEIN_DEPLOY_SEED=${seed} npm test -- test/simulation/features/stacks/deploy/seeds.test.ts`
      t.fail(`seed ${seed}`, { story: messageOf(error), replay })
    }
  }
  return endings
}
