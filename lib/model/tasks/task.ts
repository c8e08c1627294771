/**
 * A task is one attempt to fill a slot of a service. It has an observed and a desired state, and both only advance.
 * Each observed transition has a single writer. Managers write the desired state.
 * Source: Docker Swarm's task model.
 */

import type { InNamespace } from '../tenants/namespace.js'
import { hasReason, type TaskStatus, type TaskWithReason } from './task-status.js'

/** A task may only move to a state later in this list. */
export const taskStates = [
  'new',
  'pending',
  'assigned',
  'accepted',
  'preparing',
  'ready',
  'starting',
  'running',
  'complete',
  'shutdown',
  'failed',
  'rejected',
  'remove',
  'orphaned',
] as const

/** A state in the lifecycle of a task. States only advance. */
export type TaskState = (typeof taskStates)[number]

/** The state that the cluster wants a task to reach. `ready` means that the task is prepared but not started. */
export type DesiredState = 'ready' | 'running' | 'shutdown' | 'remove'

const rankOf = new Map<TaskState, number>(taskStates.map((state, rank) => [state, rank]))

/** The index of a state in `taskStates`. */
export function taskStateRank(state: TaskState): number {
  return rankOf.get(state) ?? -1
}

/** True when `to` is strictly later than `from`; states never go back, and an attempt ends once. */
export function canAdvance(from: TaskState, to: TaskState): boolean {
  return !isTerminal(from) && taskStateRank(to) > taskStateRank(from)
}

/** True for the states after `running`: the task has ended and its resources are free. */
export function isTerminal(state: TaskState): boolean {
  return taskStateRank(state) > taskStateRank('running')
}

/** The replicated record of one attempt. Small on purpose: the spec is stored once, under (service, specVersion). */
export interface Task extends InNamespace, TaskStatus {
  /** A sequential number from the store. Log entries refer to the task by this handle. */
  readonly handle: number
  /** Service id. */
  readonly service: string
  /** The replica number within the service, from 1. */
  readonly slot: number
  /** Attempt in this slot, from 1. */
  readonly generation: number
  readonly specVersion: number
  /** Node id once assigned; never changes after. */
  readonly node: string | undefined
  readonly desired: DesiredState
  readonly observed: TaskState
  readonly exitCode: number | undefined
  /** The leader's time until which a replacement stays in desired state `ready`. Undefined means no delay. */
  readonly startAfterMs: number | undefined
  readonly createdAtMs: number
  /** The leader's time when the observed state was recorded. */
  readonly observedAtMs: number
  readonly version: number
  /** When the task was told to stop. Set only if its slot had a second live task, from level 3 on. */
  readonly stopAtMs?: number
  /** The only node that may run this task of a global service. */
  readonly pinnedNode?: string | undefined
  /** The addresses on routed networks, by network id. They are set with `node`, and never change. */
  readonly addresses?: Readonly<Record<string, string>>
}

/** `service.slot.generation`: derived, so that a planner that plans again makes the same id. */
export function taskId(task: Pick<Task, 'service' | 'slot' | 'generation'>): string {
  return `${task.service}.${task.slot}.${task.generation}`
}

/** A manager that went back to a snapshot reuses ids. True if the creation times prove that these are two tasks. */
export function isOtherTask(one: Created, other: Created): boolean {
  return one.createdAtMs !== undefined && other.createdAtMs !== undefined && one.createdAtMs !== other.createdAtMs
}

type Created = { readonly createdAtMs?: number | undefined }

/** Returns the parts of a task id, or undefined if the id is malformed. */
export function parseTaskId(id: string): { service: string; slot: number; generation: number } | undefined {
  const parts = /^([0-9a-z]{12})\.(\d{1,9})\.(\d{1,9})$/.exec(id)
  if (parts === null) return undefined
  return { service: parts[1] as string, slot: Number(parts[2]), generation: Number(parts[3]) }
}

type Observed = Pick<Task, 'observed'> & TaskWithReason

/** True if the task ended because its node was lost or no longer suits it. The restart policy does not count that as a failure. */
export function wasDisplaced(task: Observed): boolean {
  return task.observed === 'orphaned' || (task.observed === 'rejected' && hasReason(task, 'displaced'))
}

/** An upper bound on the task's run time: from its earliest possible start, before placement, to its recorded end. */
export function ranAtMostMs({ createdAtMs, startAfterMs = 0, observedAtMs }: Task): number {
  return observedAtMs - Math.max(createdAtMs, startAfterMs)
}

/**
 * A task that has run this long started successfully. A later failure resets the restart delay and does not penalise the node.
 */
export const settledMs = 60_000

/** True if the task's peer or engine died: the peer reported this, or its ephemeral node's record was deleted. */
export function endedWithNode(task: Observed): boolean {
  return hasReason(task, 'peer-restarted', 'engine-lost') || (task.observed === 'orphaned' && hasReason(task, 'node-gone'))
}

/** True if the task ended because its peer or engine died, or because its peer shut down. */
export function endedByNodeDeathOrStop(task: Observed): boolean {
  return endedWithNode(task) || hasReason(task, 'peer-stopped')
}

/** True if the task exited or was rejected, and neither the cluster nor the loss of its node, peer or engine caused that. */
export function endedByOwnFault(task: Observed): boolean {
  return isTerminal(task.observed) && task.observed !== 'shutdown' && !wasDisplaced(task) && !endedByNodeDeathOrStop(task)
}

/** Like `endedByOwnFault`, but an exit with code 0 does not count. */
export function hasFailed(task: Observed | undefined): boolean {
  return task !== undefined && task.observed !== 'complete' && endedByOwnFault(task)
}

/** True if the desired state is `ready` or `running`. */
export function isMeantToRun({ desired }: Pick<Task, 'desired'>): boolean {
  return desired === 'running' || desired === 'ready'
}
