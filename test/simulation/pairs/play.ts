/**
 * Runs one case of the pairwise tests on a simulated cluster, in virtual time. A case is a list of groups of overlapping steps,
 * and the service must settle after each group. Checkers verify invariants throughout, and the same case always gives the same
 * result.
 */
import { seededRandom } from '../../../lib/base/random.js'
import { checkSkippedPlans } from '../../unit/control/orchestrator/rollout/skipped-plans.js'
import { bootstrapCluster, clusterKeys } from '../drill/simulated/founding.js'
import { withCollectableSignals } from '../drill/simulated/signals.js'
import { type Case, seedOf } from './case.js'
import type { Anomaly } from './checkers/anomaly.js'
import { checkPrivacy } from './checkers/privacy.js'
import { checkEnding, checkSettling, type Settled } from './checkers/settling.js'
import type { Rule } from './exceptions.js'
import { faultNames, type StepName, steps } from './operations/index.js'
import { decide, deploy } from './operations/rollouts.js'
import type { ExpectedRejection } from './rejections.js'
import { setUp } from './simulation/set-up.js'
import { isGood, versionOf } from './simulation/shapes.js'
import { PairSimulation } from './simulation/simulation.js'

export interface CaseResult {
  /** The event log. */
  readonly story: readonly string[]
  /** The violation that failed the case, if any. */
  readonly broken: Anomaly | undefined
  /** The exception rules that tolerated a violation. */
  readonly met: readonly Rule[]
  readonly rejections: readonly ExpectedRejection[]
}

/** The longest that an operation waits for the one that overlaps it, which may itself be waiting for the outer operation to end. */
const overlapMsMax = 20_000
/** In a case with a seed, an inner step begins up to this much later, and so meets the later phases of the outer step. */
const seededLagMs = 4_000

/** Only one case may be under way in a process. */
export async function play(testCase: Case): Promise<CaseResult> {
  const names = testCase.groups.flat()
  const needs = new Set(names.flatMap((name) => steps[name].needs ?? []))
  // Without a fault there is only one election, so Raft's heartbeats can be rare.
  const tickMs = names.some((name) => faultNames.includes(name)) ? 333 : 1_500
  const sim = new PairSimulation(seedOf(testCase), { shape: testCase.shape, needs }, tickMs)
  const { checker, time, story } = sim
  for (const keys of await clusterKeys(1)) bootstrapCluster(sim, keys, seededRandom(1))
  const escaped = (error: unknown): void => checker.escaped(error)
  /** Check that whenever the orchestrator skips planning as an optimisation, it misses no work. */
  using _check = checkSkippedPlans((text) => checker.finds({ promise: 'settling', text }))
  process.on('unhandledRejection', escaped)
  try {
    const broken = await withCollectableSignals(() =>
      time.run(Promise.race([checker.broken.promise, playGroups(sim, testCase)])),
    ).catch((error: unknown) => {
      escaped(error)
      return checker.broken.promise
    })
    return { story, broken, met: [...checker.met], rejections: checker.progress.rejections }
  } finally {
    process.off('unhandledRejection', escaped)
  }
}

async function playGroups(sim: PairSimulation, { groups, seed }: Case): Promise<undefined> {
  const { checker, ledger, visitors } = sim
  await checkEnding(sim, () => setUp(sim))
  visitors.start()
  void checker.watch()
  for (const group of groups) {
    ledger.hasOverlap ||= group.length > 1
    const settled = await runUntilSettled(sim, () => runOverlapping(sim, group, seed === undefined ? 0 : seededLagMs))
    if (group === groups.at(-1)) await finish(sim, settled)
  }
  await checkPrivacy(sim)
}

async function runUntilSettled(sim: PairSimulation, work: () => Promise<unknown>): Promise<Settled> {
  const { checker, ledger, visitors } = sim
  await checkEnding(sim, work)
  const settled = await checkSettling(sim)
  sim.record(settled.waitsFor === undefined ? 'REST' : `WAITS for a ${settled.waitsFor}`)
  if (settled.waitsFor === undefined) {
    // Check that the right version runs, and clear the records that excused violations while the service was changing.
    checker.progress.rests(settled.service)
    ledger.rests()
  }
  await visitors.sendGroup()
  await checker.read()
  await checker.evidence.readHistory()
  return settled
}

/** Does what is left to the operator: promotes a canary, repeats a deploy that has failed, or replaces a broken version. */
async function finish(sim: PairSimulation, { service, waitsFor }: Settled): Promise<void> {
  const { checker, operator } = sim
  if (waitsFor === 'promotion')
    return await finish(sim, await runUntilSettled(sim, () => decide(sim, 'promote', versionOf(service))))
  // Once the service has settled, its alerts must clear.
  if (waitsFor === undefined) await checker.candour.expectCleared(service)
  // The latest command that began or continued a rollout. `repeat` issues it again, if it was a deploy.
  const { version = '', outcome, repeat } = checker.progress.newest ?? {}
  if (outcome !== 'failed' && !service.rollout?.rollback?.isAutomatic) return
  const again = repeat !== undefined && isGood(version) ? repeat : () => deploy(sim, operator.newVersion('good'))
  // The faults are over, so no exception covers another failure.
  await finish(sim, await runUntilSettled(sim, async () => await (await again()).ended))
}

/** Runs each step during the step before it, and sends a burst of requests during the innermost step. */
async function runOverlapping(sim: PairSimulation, [name, ...inner]: readonly StepName[], lagMsMax: number): Promise<void> {
  if (name === undefined) return await sim.visitors.sendGroup()
  sim.record(`STEP ${name}`)
  let played = Promise.resolve()
  await steps[name].play(sim, () => {
    played = sim.sleep(lagMsMax * sim.time.random() ** 2).then(() => runOverlapping(sim, inner, lagMsMax))
    return Promise.race([played, sim.sleep(overlapMsMax)])
  })
  await played
}
