/** The test of a range of seeds. CI's seeds are spread over two files, so that each file ends well within its time limit. */
import t from 'tap'
import { formatStep } from '../steps.js'
import { shrink, simulate } from './index.js'

export function holdSeeds(first: number, last: number): void {
  t.test(`seeds ${first} to ${last} break no promise`, { timeout: 240_000 }, async (t) => {
    for (let seed = first; seed <= last; seed++) {
      const { steps, broken } = await simulate({ seed })
      if (t.equal(broken, undefined, `seed ${seed}`)) continue
      const least = await simulate({ seed, steps: await shrink(seed, steps) })
      const replay = `npm run drill -- --simulated --seed ${seed} --steps '${least.steps.map(formatStep).join('; ')}'`
      t.fail(replay, { story: least.story.join('\n') })
      return
    }
  })
}
