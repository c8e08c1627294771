/**
 * Two cases in which a client that waits for a service does not require every slot (replica) to run the current version: slots
 * that cannot be scheduled on any node, and a paused rollout.
 */

import { declaredReplicas } from '../../../model/spec/service.js'
import { hasEnded } from '../../../model/tasks/rollout.js'
import { taskReason } from '../../../model/tasks/task-status.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Task } from '../../../protocol/contract/tasks.js'
import { type ProgressCheck, progressOfService } from './progress.js'

/**
 * Ignores slots that cannot be scheduled, because a rollout skips them and a deploy ends with its rollout. They are still waited
 * for if a scale-up added them, or if the service has no other slots.
 */
export function progressIgnoringUnschedulable(service: Service, tasks: readonly Task[]): ProgressCheck {
  const { rollout, desired, previous } = service
  // The caller has not asked for the slots that autoscaling adds.
  const isAutoscaled = service.spec.autoscale !== undefined
  // True if the rollout has ended and the change added no replicas. A slot that never had a node was then skipped by the rollout.
  const wasSkipped =
    hasEnded(rollout) && previous !== undefined && (isAutoscaled || (declaredReplicas(previous) ?? desired) >= desired)
  const nodeless = slotsWhere(tasks, (ofSlot) => {
    const newest = ofSlot.at(-1)
    if (newest?.observed !== 'pending') return false
    const reason = taskReason(newest)
    if (reason.code === 'waiting-for-node') return false
    if (reason.code === 'unschedulable' && reason.obstacles.includes('node-unknown')) return false
    const placed = ofSlot.findLast(({ node }) => node !== undefined)
    // A slot that once had a node is ignored only if that node is down (`away`) or gone, or the task was shut down.
    return placed === undefined ? wasSkipped : placed.away || placed.observed === 'shutdown' || placed.observed === 'orphaned'
  })
  return progressWithout(nodeless.size < desired ? nodeless : new Set(), service, tasks)
}

/**
 * During a pause, tasks of any version count. A slot in which the paused version has failed may run for a moment, but never counts.
 * `isBroken` is true if there is such a slot.
 */
export function progressInPause(service: Service, tasks: readonly Task[]): ProgressCheck & { readonly isBroken: boolean } {
  // `first` is the first spec version of the paused rollout.
  const { specVersion: first = 0, failedTask } = service.rollout ?? {}
  const broken = slotsWhere(tasks, (ofSlot) => {
    if (ofSlot.some((task) => task.specVersion < first && task.observed === 'running' && task.desired === 'running')) return false
    const last = ofSlot.at(-1)
    const hasFailed = (task: Task): boolean => task.id === failedTask || (task.specVersion >= first && task.observed === 'failed')
    return last !== undefined && last.specVersion >= first && service.rollout?.failed !== 0 && ofSlot.some(hasFailed)
  })
  // Only tasks marked `current` count as up to date, so mark every task outside the broken slots.
  const accepted = tasks.map((task) => ({ ...task, current: !broken.has(task.slot) }))
  const checked = progressWithout(broken, service, accepted)
  return { ...checked, isBroken: broken.size > 0 }
}

/** Ignores `slots` when deciding whether the service has converged. The reported progress still shows all slots. */
function progressWithout(slots: ReadonlySet<number>, service: Service, tasks: readonly Task[]): ProgressCheck {
  const full = progressOfService(service, tasks)
  if (slots.size === 0) return full
  const others = tasks.filter(({ slot }) => !slots.has(slot))
  return { ...progressOfService({ ...service, desired: service.desired - slots.size }, others), progress: full.progress }
}

/** `holds` gets the tasks of one slot, oldest first, without those that are being removed. */
function slotsWhere(tasks: readonly Task[], holds: (ofSlot: readonly Task[]) => boolean): ReadonlySet<number> {
  const bySlot = new Map<number, Task[]>()
  for (const task of tasks) if (task.desired !== 'remove') bySlot.set(task.slot, [...(bySlot.get(task.slot) ?? []), task])
  return new Set(
    [...bySlot].flatMap(([slot, ofSlot]) => (holds(ofSlot.sort((a, b) => a.generation - b.generation)) ? [slot] : [])),
  )
}
