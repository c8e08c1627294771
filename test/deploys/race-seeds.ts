import type { Test } from 'tap'
import { messageOf } from '../../lib/base/errors.js'
import { race } from './race.js'

/** Plays every seed, also after one has failed. Resolves with the ways in which the deploys ended. */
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
