/** Explains why a slot (one replica of a service) gets no more tasks, for `converge`, `service ps` and `task why`. Pure. */

import type { Task } from '../../model/tasks/task.js'
import type { StoreView } from '../../protocol/store/view.js'
import { runVersionOf } from './jobs/run.js'
import { occupancyOf } from './slots.js'

/** The final task of a slot. */
export interface SlotEnd {
  readonly task: Task
  /** `finished`: the task completed and need not run again. `exhausted`: the restart policy allows no more attempts. */
  readonly kind: 'finished' | 'exhausted'
  /** A human-readable reason, such as `3 of 3 restarts used up`. */
  readonly reason: string
}

/** How a slot ended, or undefined if it has or will get a live task. @param service Service id. */
export function slotEnd(view: StoreView, service: string, slot: number): SlotEnd | undefined {
  const record = view.service(service)
  // A scheduled job follows the version with which its last run began. Any other service follows its current version.
  const version = record && runVersionOf(view, record)
  if (version === undefined) return undefined
  const tasks = [...view.tasksOfSlot(service, slot)]
  // The time affects only when the next task starts, not whether there is one, so any value works.
  const occupancy = occupancyOf(view, { number: slot, tasks }, version.service, version.spec, 0)
  if (occupancy.state !== 'ended') return undefined
  return { task: occupancy.last, kind: occupancy.decision.kind, reason: occupancy.decision.reason }
}

/** The failing task of a slot whose restarts are used up, for ERR_SKEIN_TASKS_EXHAUSTED. @param service Service id. */
export function exhaustedTask(view: StoreView, service: string, slot: number): Task | undefined {
  const end = slotEnd(view, service, slot)
  return end?.kind === 'exhausted' ? end.task : undefined
}
