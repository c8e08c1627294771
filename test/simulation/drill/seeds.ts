/**
 * Runs the drill (the chaos test of examples/shop) in a simulated cluster for a range of seeds. The first seed that violates a
 * guarantee ("promise") is shrunk to a minimal list of steps and reported.
 */

import { usageLines } from '../../support/exceptions.js'
import type { DrillArguments } from './arguments.js'
import { type DrillException, exceptions } from './exceptions.js'
import { shrink, simulate } from './simulated/index.js'
import { formatStep } from './steps.js'
import { secondsOf } from './transcript.js'

const progressEvery = 100

/** Resolves with whether all guarantees held. With a single seed, its event log is printed too. */
export async function playSeeds({ seed: first, seeds, steps }: DrillArguments): Promise<boolean> {
  // How often each exception (a rule that tolerates a failure during a fault) was needed, over all seeds.
  const uses = new Map<DrillException, number>()
  for (let count = 1; count <= seeds; count++) {
    const seed = first + count - 1
    // Runs the given steps, or random changes and faults drawn from the seed. `broken` is the first violation, such as a lost
    // write or an outage, and `story` is the event log.
    const played = await simulate({ seed, ...(steps && { steps }) })
    if (played.broken !== undefined) {
      console.log(
        `seed ${seed} breaks the promise of ${played.broken.promise}; shrinking ${played.steps.map(formatStep).join('; ')}`,
      )
      const minimalSteps = await shrink(seed, played.steps)
      const { story, broken = played.broken } = await simulate({ seed, steps: minimalSteps })
      console.log(`${story.join('\n')}\nBROKEN PROMISE, ${broken.promise}: ${broken.text}`)
      console.log(`\nreplay: npm run drill -- --simulated --seed ${seed} --steps '${minimalSteps.map(formatStep).join('; ')}'`)
      return false
    }
    for (const [exception, times] of played.uses) uses.set(exception, (uses.get(exception) ?? 0) + times)
    if (seeds === 1) console.log(played.story.join('\n'))
    else if (count % progressEvery === 0 && count < seeds) console.log(`${count} of ${seeds} seeds held`)
  }
  console.log([...usageLines(exceptions, (each) => uses.get(each) ?? 0), ''].join('\n'))
  console.log(
    `all promises held: ${seeds === 1 ? `seed ${first}` : `seeds ${first} to ${first + seeds - 1}`} in ${secondsOf(performance.now())}`,
  )
  return true
}
