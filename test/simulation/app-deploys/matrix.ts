/**
 * Simulates redeploying an app that embeds skein, for every combination of deploy pattern (such as rolling) and setup (such as
 * empty disks), and checks the outcomes.
 */
import { messageOf } from '../../../lib/base/errors.js'
import { Deploy } from './deploy.js'
import { expectedOutcome, type Pattern, patterns, type Setup, setups } from './patterns.js'

/** Clients hold no votes, so the patterns of three instances stand for the rest. */
export const cells = patterns.flatMap((pattern) =>
  setups
    .filter((setup, at) =>
      setup === 'Clients' ? pattern.count === 3 && pattern.upgrades && !pattern.managers : at < pattern.outcomes.length,
    )
    .map((setup) => ({ pattern, setup, name: `${pattern.name} | ${setup}` })),
)

/** Yields one line for each run that fails. */
export function* failures(runs: Iterable<{ readonly cell: (typeof cells)[number]; readonly seed: number }>): Generator<string> {
  for (const { cell, seed } of runs) {
    const failure = check(cell.pattern, cell.setup, seed)
    if (failure !== undefined)
      yield `${cell.name} | seed ${seed}: ${failure} (npm run app-deploys -- --from ${seed} --seeds 1 --only "${cell.name}")`
  }
}

/** Every cell whose name contains `only`, with each seed. */
export function runsOf(seeds: number, from = 0, only = '') {
  const chosen = cells.filter(({ name }) => name.includes(only))
  return Array.from({ length: seeds }, (_, at) => chosen.map((cell) => ({ cell, seed: from + at }))).flat()
}

function check(pattern: Pattern, setup: Setup, seed: number): string | undefined {
  try {
    const expected = expectedOutcome(pattern, setup, seed)
    const outcome = new Deploy(pattern, setup, seed).play(expected)
    return outcome === (expected ?? outcome) ? undefined : `expected ${expected}, got ${outcome}`
  } catch (error) {
    return messageOf(error)
  }
}
