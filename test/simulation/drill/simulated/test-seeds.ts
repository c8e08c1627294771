/**
 * Defines a test that runs the simulated drill for a range of seeds. Each seed applies random operations and faults to
 * examples/shop on three simulated hosts, and checks skein's guarantees ("promises"), such as no data loss and no unexplained
 * outage. `watchSeeds` spawns the drill, and turns each failed seed in its output into a failed assertion with a replay command.
 * The seeds are spread over several files, so that each finishes well within its time limit.
 */
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { watchSeeds } from '../../../support/failed-cases.js'

/** The seeds run in a process of their own, because tap's hooks on promises and the source maps slow them down. */
export function testDrillSeeds(first: number, last: number): void {
  const timeout = 1_790_000
  t.setTimeout(timeout)
  t.test(`seeds ${first} to ${last} break no promise`, { timeout }, async (t) => {
    const main = fileURLToPath(new URL('../main.js', import.meta.url))
    await watchSeeds(t, ['--min-semi-space-size=16', main], first, last)
  })
}
