/**
 * Avoids dropped requests when a task moves to another node. Without a health or readiness check, the new task counts as running
 * before it listens. So the old task keeps serving until the new one has accepted a connection, which is recorded in
 * `service.arrived`.
 */

import { effectiveHealth } from '../../../model/spec/health.js'
import type { Service } from '../../../model/spec/service.js'
import { restoresGood } from '../../../model/tasks/rollout.js'
import type { Task } from '../../../model/tasks/task.js'
import type { TaskPort } from '../../../model/traffic/port.js'
import type { Op } from '../../../protocol/store/command.js'
import { portWaitOf, routeTargetPortsOf } from '../../../protocol/store/resources/service/port-wait.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { viableTasks } from '../slots.js'
import { isServing } from '../task-predicates.js'
import { isCurrent } from '../update.js'

/**
 * The ports on which `successor` has yet to accept a connection. Empty unless it runs the same template as the task that it
 * replaces.
 */
export function awaitedPortsOf(view: StoreView, service: Service, task: Task, successor: Task): readonly TaskPort[] {
  if (service.spec.update?.skipPortCheck || service.arrived?.includes(successor.handle)) return []
  if (task.specVersion !== successor.specVersion && !isCurrent(view, task)) return []
  // A version that has never accepted a connection has no clients to lose, unless a rollback has restored it as a working
  // version.
  if (isCurrent(view, successor) && portWaitOf(view, service) !== undefined && !restoresGood(service)) return []
  const spec = view.spec(service.id, successor.specVersion)
  return spec?.task.ready || effectiveHealth(spec?.task.health, undefined) ? [] : routeTargetPortsOf(spec)
}

export interface ArrivingTask {
  readonly task: Task
  readonly ports: readonly TaskPort[]
}

/** The moved tasks that the leader has to probe. */
export function arrivalsOf(view: StoreView, service: Service): readonly ArrivingTask[] {
  if (service.spec.routes === undefined) return []
  // Only slots (replicas) whose tasks are changing, the `eventful` ones, can have both an old and a new task.
  return [...view.taskCounts(service.id).eventful].flatMap((slot) => {
    const [first, task] = servingIn(view, service, slot)
    const ports = first && task ? awaitedPortsOf(view, service, first, task) : []
    return task === undefined || ports.length === 0 ? [] : { task, ports }
  })
}

/** Adds these tasks to the record, and drops those that have taken over. */
export function arrivalOps(view: StoreView, service: Service, accepting: readonly Task[]): readonly Op[] {
  if (accepting.length === 0) return []
  const waiting = service.arrived?.filter((handle) => servingIn(view, service, view.task(handle)?.slot ?? 0).length > 1) ?? []
  return [{ op: 'service.arrived', id: service.id, tasks: [...waiting, ...accepting.map(({ handle }) => handle)] }]
}

function servingIn(view: StoreView, { id }: Service, slot: number): readonly Task[] {
  return viableTasks(view, [...view.tasksOfSlot(id, slot)]).filter(isServing)
}
