/**
 * Runs the Raft simulator over a range of seeds, and collects the invariant violations. The range can be split between test
 * files.
 */
import { type RunCounts, type SimOptions, simulate } from '../../../../lib/lab/sim/index.js'

/** The number of seeds that the tests cover, starting at `firstSeed`. */
export const seedsTotal = Number(process.env.SKEIN_SIM_SEEDS ?? 10_000)
export const firstSeed = Number(process.env.SKEIN_SIM_FROM ?? 1)

/** Summary of a set of runs. Each failure gives the seed, step and invariant, and how to replay it. */
export interface SeedResults {
  readonly failures: readonly string[]
  readonly events: number
  readonly counts: RunCounts
}

export function runAll(runs: Iterable<SimOptions>): SeedResults {
  // Totals that show that the runs exercised each feature. `retired` counts nodes with damaged logs, and `cores` the runs in
  // which only a quorum was healed.
  const failures: string[] = []
  const counts: RunCounts = {
    leaders: 0,
    commits: 0,
    configurations: 0,
    reads: 0,
    leaseReads: 0,
    restores: 0,
    retired: 0,
    cores: 0,
  }
  let events = 0
  for (const options of runs) {
    const verdict = simulate(options)
    events += verdict.step
    if (verdict.outcome === 'held') {
      for (const name of Object.keys(counts) as (keyof RunCounts)[]) counts[name] += verdict.counts[name]
      continue
    }
    const { seed, step, check, message } = verdict
    const eventsMax = options.eventsMax === undefined ? '' : ` --events ${options.eventsMax}`
    const without = options.without === undefined ? '' : ` --without ${[...options.without].join(',')}`
    failures.push(`seed ${seed} step ${step} ${check}: ${message} (npm run sim -- --seed ${seed}${eventsMax}${without} --trace)`)
  }
  return { failures, events, counts }
}

/** One seed in eight runs at full length. The others are short, so that more seeds fit. */
const LONG_EVERY = 8
const SHORT_EVENTS = 500

/** The seeds between two percentages of the total, so that several processes share them. */
export function* seedsBetween(fromPercent: number, toPercent: number): Generator<SimOptions> {
  const seedAt = (percent: number): number => firstSeed + Math.ceil((seedsTotal * percent) / 100)
  for (let seed = seedAt(fromPercent); seed < seedAt(toPercent); seed++) {
    yield (seed >> 1) % LONG_EVERY === 0 ? { seed } : { seed, eventsMax: SHORT_EVENTS }
  }
}
