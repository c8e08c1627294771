import type { Test } from 'tap'
import { messageOf } from '../../lib/base/errors.js'
import { race } from './race.js'

/**
 * Runs the simulated race of concurrent deploys once for each seed, continuing after a failure. Resolves with the outcomes that
 * the deploys had.
 */
export async function raceSeeds(t: Test, first: number, last: number): Promise<ReadonlySet<string>> {
  const endings = new Set<string>()
  for (let seed = first; seed <= last; seed++) {
    try {
      for (const ending of await race(seed)) endings.add(ending)
    } catch (error) {
      const replay = `SKEIN_DEPLOY_SEED=${seed} npm test -- test/deploys/seeds.test.ts`
      t.fail(`seed ${seed}`, { story: messageOf(error), replay })
    }
  }
  return endings
}
