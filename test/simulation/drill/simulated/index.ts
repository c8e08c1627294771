/**
 * The simulated drill: a seeded chaos test that runs examples/shop on three simulated hosts in virtual time. A "year" is one
 * run's list of steps (changes and faults). A year that violates one of skein's guarantees ("promises") can be shrunk to a
 * minimal one.
 */
import { limitConcurrency } from '../../../../lib/base/async/limit-concurrency.js'
import type { DrillException } from '../exceptions.js'
import type { Step } from '../steps.js'
import { drawYear } from '../year.js'
import { backUp } from './changes.js'
import { watchCandour } from './check-candour.js'
import { checkEnd, whyClusterUnsettled } from './check-rest.js'
import type { Broken } from './checker.js'
import { bootstrapCluster, clusterKeys } from './founding.js'
import { Mailroom } from './mailroom.js'
import { Operator } from './operator.js'
import { firstFiles, loadShop } from './shop.js'
import { withCollectableSignals } from './signals.js'
import { simplerYears } from './simpler-years.js'
import { DrillSimulation } from './simulation.js'

export interface DrillResult {
  readonly steps: readonly Step[]
  /** The steps, the commands and what the engines did, each with its virtual time in seconds. */
  readonly story: readonly string[]
  readonly broken: Broken | undefined
  /** How often each allowed exception was applied. */
  readonly uses: ReadonlyMap<DrillException, number>
}

/** Virtual time moves only while the process has nothing else to do, so years cannot overlap. */
const serially = limitConcurrency(1)

/** The same seed and steps give the same event log. Without `steps`, they are generated from the seed. */
export function simulate({ seed, steps = yearOf(seed) }: { seed: number; steps?: readonly Step[] }): Promise<DrillResult> {
  return serially(() => withCollectableSignals(() => playInSimulation(new DrillSimulation(seed), steps, seed % 5 === 0)))
}

/** The shortest list, with the simplest actions, that breaks the same promise with this seed. */
export async function shrink(seed: number, steps: readonly Step[]): Promise<readonly Step[]> {
  const { broken } = await simulate({ seed, steps })
  if (broken === undefined) return steps
  for (const simpler of simplerYears(steps))
    if ((await simulate({ seed, steps: simpler })).broken?.promise === broken.promise) return await shrink(seed, simpler)
  return steps
}

/** Short years are cheap, and most bugs need only one or two steps. Every tenth year is long, for bugs that build up. */
export function yearOf(seed: number): readonly Step[] {
  const year = drawYear(seed)
  return Array.from({ length: seed % 10 === 0 ? 8 : 2 + (seed % 3) }, () => year.next().value)
}

async function playInSimulation(sim: DrillSimulation, steps: readonly Step[], hasJobs: boolean): Promise<DrillResult> {
  const { time, checker } = sim
  await loadShop()
  const [keys, ...spareKeys] = await clusterKeys(steps.length + 1)
  const escaped = (error: unknown): void => checker.escaped(error)
  process.on('unhandledRejection', escaped)
  try {
    if (keys !== undefined) bootstrapCluster(sim, keys)
    const operator = new Operator(sim, spareKeys)
    // Only `playYear` finishes. In the background, `attend` runs the repair commands that skein suggests, and `watchCandour`
    // checks that outages raise alerts.
    const played = Promise.race([
      playYear(operator, steps, hasJobs),
      operator.attend(),
      watchCandour(sim, operator.terminal.cluster),
    ])
    const ended = Promise.race([checker.broken.promise, played.then(() => undefined)])
    const broken = await time.run(ended).catch((error: unknown) => {
      escaped(error)
      return checker.broken.promise
    })
    return { steps, story: sim.story, broken, uses: checker.journal.uses }
  } finally {
    process.off('unhandledRejection', escaped)
  }
}

/** @param hasJobs Whether a queue worker runs too. Its lease renewals slow the simulation down, so only some years have one. */
async function playYear(operator: Operator, steps: readonly Step[], hasJobs: boolean): Promise<void> {
  const { sim } = operator
  for (const host of sim.hosts) {
    if (steps[0]?.action.kind === 'upgrade') host.release = 'previous'
    host.startPeer()
  }
  await operator.until(() => whyClusterUnsettled(sim))
  await operator.deploy(firstFiles)
  await backUp(operator)
  sim.time.clock.every(1_000, () => sim.checker.check())
  const mailroom = hasJobs ? new Mailroom(operator) : undefined
  for (const step of steps) await (mailroom?.during(() => operator.play(step)) ?? operator.play(step))
  await mailroom?.stop()
  await checkEnd(sim, operator)
}
