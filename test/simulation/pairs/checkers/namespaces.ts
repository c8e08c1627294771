/**
 * Checks in the pairwise tests, which run on a simulated cluster, that work in one namespace does not block another. A team is a
 * second namespace, whose commands are checked here while the other checkers watch the service under test. `checker.finds`
 * reports a violation.
 */
import { isRunning } from '../../drill/simulated/engine.js'
import type { Program } from '../../drill/simulated/programs.js'
import { names } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'

/** A team's step takes about 3 s by itself. */
const stepMs = 10_000

/**
 * Runs one step of a team's work, which must neither fail nor wait. Resolves with whether it succeeded.
 * @param version What the team's service must run afterwards. Undefined after a purge.
 */
export async function checkTeamWork(
  sim: PairSimulation,
  team: string,
  version: string | undefined,
  work: () => Promise<unknown>,
): Promise<boolean> {
  const [{ checker, operator, time }, about] = [sim, `${team}/`]
  const attempt = { label: `a ${version ? 'deploy in' : 'purge of'} another namespace`, sinceMs: time.nowMs, about }
  const reportViolation = (text: string): void => checker.finds({ promise: 'namespaces', text: `${attempt.label} ${text}` })
  let isOver = false
  void checker.expectWithin(stepMs, () => isOver, {
    promise: 'namespaces',
    about,
    text: `${attempt.label} takes over ${stepMs / 1_000} s`,
  })
  try {
    await work()
    const isOwn = ({ program }: { readonly program: Program }): boolean => program.name === `${team}/${names.service}`
    if (version === undefined && sim.containers().filter(isRunning).some(isOwn)) reportViolation('leaves a task running')
    // `healed` lists every container that has become healthy.
    if (version !== undefined && !sim.healed.some((each) => isOwn(each) && each.program.version === version))
      reportViolation('runs nothing')
    return true
  } catch (error) {
    // Reports a violation unless the error is an expected one.
    operator.failed(attempt, error)
    return false
  } finally {
    isOver = true
  }
}

/** Long enough for a failed host to return, the volume to be measured and a task to start. */
const quotaMs = 60_000

/** Waits for the team's service to stop when its volume exceeds the quota, or to run again once it is within the quota. */
export async function checkWriter(sim: PairSimulation, team: string, wanted: 'stopped' | 'running'): Promise<void> {
  const owner = sim.hosts.find(({ engine }) => [...engine.data.keys()].some((source) => source.includes(`.${team}.`)))
  const state = () => (sim.running(`${team}/${names.service}`).length > 0 ? 'running' : 'stopped')
  const anomaly = {
    promise: 'namespaces',
    hosts: [owner?.name ?? ''],
    text: `a writer is not ${wanted} after its quota has changed`,
  } as const
  await sim.checker.expectWithin(quotaMs, () => state() === wanted, anomaly)
}
