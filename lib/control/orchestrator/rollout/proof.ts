/**
 * Decides whether a service's current version is proven: at least one task has run it for the monitor period (`monitorMs`), or
 * has completed. Automatic rollbacks return to such a version.
 */

import { hasEnded, isProven } from '../../../model/tasks/rollout.js'
import type { NodeSilence } from '../fencing.js'
import { emptyStep, type PlanStep } from '../plan.js'
import type { RolloutContext } from './context.js'
import type { SlotSummary } from './slot-summary.js'

/** `unconfirmed`: a task seems to have run for `monitorMs`, but its node may have died meanwhile. */
export type VersionProof = 'none' | 'unconfirmed' | 'confirmed'

/** A node's first contact with a leader may change no table, so the planner looks again after this time. */
export const confirmAfterMs = 250

export function proofOf(
  { view, service, port }: RolloutContext,
  { done }: SlotSummary,
  { isUnreported }: NodeSilence,
): VersionProof {
  // `done` counts the replicas that have passed the monitor period. `port` is set until the version has accepted a connection.
  if (done === 0 || port !== undefined) return 'none'
  const witnesses = [...view.runningOfService(service.id).keys()].filter((id) => view.node(id)?.state !== 'down')
  // Without running tasks, the slots are done because their tasks have completed.
  const isConfirmed = witnesses.length === 0 || witnesses.some((id) => view.node(id)?.state === 'ready' && !isUnreported?.(id))
  return isConfirmed ? 'confirmed' : 'unconfirmed'
}

/**
 * Stores the proof of a version outside a rollout, so that it is still known once the tasks are gone, as after a scale to zero, a
 * restart or a restore.
 */
export function planProof(context: RolloutContext, summary: SlotSummary, silence: NodeSilence): PlanStep {
  const { service, nowMs } = context
  const { id, specVersion, rollout } = service
  if (isProven(service) || (rollout !== undefined && !hasEnded(rollout))) return emptyStep
  // A version proves nothing while its network has a broken tunnel.
  if (context.ranking.isCutOff) return emptyStep
  const proof = proofOf(context, summary, silence)
  if (proof === 'confirmed') return { ops: [{ op: 'service.proved', id, specVersion }], wakeAtMs: undefined }
  return proof === 'none' ? emptyStep : { ops: [], wakeAtMs: nowMs + confirmAfterMs }
}
