/**
 * Lets a deploy retry a service's failed slots (replicas) even if the spec is unchanged. A slot is exhausted once it has used up
 * its restart attempts. Pure.
 */

import { isDeepStrictEqual } from 'node:util'
import { isScaledOrRelabelled, type Service, type ServiceSpec } from '../../model/spec/service.js'
import { isServer, modeOfService } from '../../model/stacks/stack-mode.js'
import { overdueOf } from '../../model/tasks/job-run.js'
import type { Op } from '../../protocol/store/command.js'
import type { StoreView } from '../../protocol/store/view.js'
import { preDeployGate } from './jobs/pre-deploy.js'
import { isQuarantined } from './node-death.js'
import { countsAsAttempt } from './restart.js'
import { slotEnd } from './slot-end.js'
import type { Slot } from './slots.js'

/**
 * The operations that a deploy, update or scale appends to its command. They reset the restart attempts and start slots that are
 * exhausted or in a restart delay. Empty if no attempt was used, so that a deploy without changes writes nothing.
 * @param service Service id.
 */
export function retryFailedOps(view: StoreView, service: string): readonly Op[] {
  const record = view.service(service)
  if (record === undefined) return []
  const ops: Op[] = hasFailuresToRetry(view, record) ? [{ op: 'service.restart', id: service, tasks: 'failed' }] : []
  const { phase, isDismissed } = record.rollout ?? {}
  // Dismissing a finished rollback keeps later waits from reporting it as a failure.
  return phase === 'rolled-back' && !isDismissed ? [...ops, { op: 'rollout.steer', id: service, action: 'dismiss' }] : ops
}

/**
 * Like `retryFailedOps`, but a deploy or update also continues a rollout that a failure has paused. A change of only labels or
 * replicas does not.
 * @param spec The spec that is written. Default: the current spec again.
 */
export function redeployOps(view: StoreView, service: string, spec?: ServiceSpec): readonly Op[] {
  const was = view.service(service)
  if (was === undefined || isScaledOrRelabelled(was.spec, spec ?? was.spec)) return retryFailedOps(view, service)
  const { phase, isPausedByRequest } = was.rollout ?? {}
  if (!isPausedByRequest && isStoppedServer(view, was) && isDeepStrictEqual(was.spec, spec ?? was.spec))
    return [{ op: 'service.restart', id: service, tasks: 'all' }]
  const resume: Op = { op: 'rollout.steer', id: service, action: 'resume' }
  return [...retryFailedOps(view, service), ...(phase === 'paused' && !isPausedByRequest ? [resume] : [])]
}

/**
 * True if a long-running server in Compose mode has exited with 0, as after `docker stop`. That counts as finished, but a deploy
 * must start it again.
 */
function isStoppedServer(view: StoreView, { id, spec }: Service): boolean {
  if (modeOfService(spec) !== 'compose' || spec.mode?.job !== undefined) return false
  return isServer(spec) && [...view.taskCounts(id).eventful].some((slot) => slotEnd(view, id, slot)?.kind === 'finished')
}

function hasFailuresToRetry(view: StoreView, record: Service): boolean {
  const restart = view.spec(record.id, record.specVersion)?.restart
  if (preDeployGate(view, record).state === 'failed') return true
  if (record.spec.mode?.schedule === undefined && overdueOf(record) !== undefined) return true
  let slot = 0
  for (const task of view.tasksOfService(record.id)) {
    // A quarantined task has a long delay, because it is suspected of crashing its nodes.
    if (restart !== undefined && isQuarantined(task, restart)) return true
    // A service may have very many tasks. Examine only slots with a task that can have used a restart attempt.
    const mayBeUsed =
      task.observed === 'failed' || task.observed === 'rejected' || (task.observed === 'complete' && restart?.when === 'any')
    if (!mayBeUsed || task.slot === slot) continue
    slot = task.slot
    if (hasUsedAttempts(view, record, { number: slot, tasks: [...view.tasksOfSlot(record.id, slot)] })) return true
  }
  return false
}

function hasUsedAttempts(view: StoreView, { id, specVersion }: Service, { number, tasks }: Slot): boolean {
  const ofVersion = tasks.filter((task) => task.specVersion === specVersion && task.desired !== 'remove')
  if (ofVersion.some((task) => task.observed !== 'complete' && countsAsAttempt(tasks, task))) return true
  return slotEnd(view, id, number)?.kind === 'exhausted'
}
