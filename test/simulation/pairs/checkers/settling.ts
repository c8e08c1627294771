/**
 * Checks in the pairwise tests, which run on a simulated cluster, that every command finishes and that the service reaches a
 * steady state once nothing blocks it. Raising an alert does not excuse a failure to settle. `checker.finds` reports a violation
 * of the invariant that `promise` names, which ends the test case.
 */

import { isFinalPhase } from '../../../../lib/model/data/transfer.js'
import type { Service } from '../../../../lib/protocol/contract/service-state.js'
import { tagOf } from '../../drill/simulated/programs.js'
import type { PairSimulation } from '../simulation/simulation.js'

/** Several times a rollout's deadline. */
const timeoutMs = 40_000
/** Longer than any command's own timeout. */
const operationsMs = 300_000

/** Runs `work`, and reports a violation if it does not finish in time. */
export async function checkEnding(sim: PairSimulation, work: () => Promise<unknown>): Promise<void> {
  const cancel = sim.time.clock.after(operationsMs, () => void reportHang(sim))
  await work()
  cancel()
}

export interface Settled {
  readonly service: Service
  /** Set if only the operator can let the rollout go on. */
  readonly waitsFor?: 'promotion' | 'deploy'
}

/** Waits until the service has settled or needs the operator. Call this after the operations have removed whatever blocked it. */
export async function checkSettling(sim: PairSimulation): Promise<Settled> {
  const { checker, time, operator } = sim
  for (const endMs = time.nowMs + timeoutMs; ; await sim.sleep(500)) {
    const service = await operator.read()
    const { rollout, spec } = service
    if (rollout?.phase === 'paused') {
      // This is a violation, unless the command that began the rollout has already reported a failure.
      checker.progress.paused(service)
      return { service, waitsFor: 'deploy' }
    }
    if (rollout?.canary?.state === 'waiting' && spec.update?.canary?.promote === 'manual')
      return { service, waitsFor: 'promotion' }
    const unsettledReason = whyUnsettled(sim, service) ?? (await openTransfer(sim))
    if (unsettledReason === undefined) return { service }
    if (time.nowMs >= endMs) checker.finds({ promise: 'settling', text: unsettledReason })
  }
}

async function reportHang(sim: PairSimulation): Promise<void> {
  const unsettledReason = whyUnsettled(sim, await sim.operator.read()) ?? 'the service is at rest'
  for (const { name, specVersion, desired, observed, why } of (await sim.cluster.tasks.list()).items)
    sim.record(`  ${name}, version ${specVersion}: ${observed}, desired ${desired}: ${why}`)
  sim.checker.finds({ promise: 'settling', text: `a command never ends, and ${unsettledReason}` })
}

function whyUnsettled(
  sim: PairSimulation,
  { rollout, rebalance, desired, running, ready = running, spec }: Service,
): string | undefined {
  if (rollout !== undefined && rollout.endedAt === undefined) return `the rollout stays ${rollout.phase} (${rollout.reason})`
  if (rebalance?.state === 'moving') return 'the rebalance goes on'
  const all = sim.running()
  const fit = all.filter(({ state, program }) => state === 'healthy' && program.version === tagOf(spec.task.image))
  if ([all.length, fit.length, ready].some((count) => count !== desired))
    return `${all.length} containers run for ${desired} replicas, ${fit.length} with the right version, and ${ready} count as ready`
  // `owed` holds the queue jobs that have not finished.
  return sim.workers.owed.size > 0 ? 'jobs are left' : undefined
}

/** Describes an unfinished move, snapshot or restore of the service's named volume, if there is one. */
async function openTransfer({ setting, cluster }: PairSimulation): Promise<string | undefined> {
  if (setting.shape !== 'named-volume') return undefined
  const open = (await cluster.volumes.transfers()).items.find(({ phase }) => !isFinalPhase(phase))
  return open && `a ${open.kind} stays ${open.phase} (${open.reason})`
}
