/**
 * The scheduler's `TaskGroup`, and shared predicates about tasks, their nodes and their slots. A slot is the stable identity of
 * one replica, and has a sequence of tasks.
 */

import type { Node } from '../model/nodes/node.js'
import { meetsConstraints } from '../model/spec/constraints.js'
import type { ResolvedServiceSpec } from '../model/spec/service.js'
import { isUnderWay } from '../model/tasks/rollout.js'
import { isMeantToRun, isTerminal, type Task, wasDisplaced } from '../model/tasks/task.js'
import type { VolumeOwner } from '../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../protocol/store/view.js'

/** Pending tasks of one service version, which the scheduler places together. */
export interface TaskGroup {
  readonly key: string
  readonly service: string
  readonly specVersion: number
  readonly spec: ResolvedServiceSpec
  /** The tasks' numeric handles in the store, in slot order. */
  readonly tasks: readonly number[]
  /** The volumes that all these tasks mount and that are bound to a node, each with that node. */
  readonly owners?: readonly VolumeOwner[]
}

/** The key of a task's group, under which placement reports are stored. */
export function groupKeyOf(task: Pick<Task, 'service' | 'specVersion'>): string {
  return `${task.service}.${task.specVersion}`
}

/** Includes tasks with desired state `ready`, so that they can prepare while their predecessors stop. */
export function awaitsPlacement(task: Task): boolean {
  return task.observed === 'pending' && task.node === undefined && isMeantToRun(task)
}

/** A task holds its reservation until it has ended, whatever its desired state. */
export function holdsResources(task: Task): boolean {
  return task.node !== undefined && !isTerminal(task.observed)
}

/** A stopping task does not count for spreading or `maxPerNode`. Otherwise its replacement could never use the same node. */
export function countsForSpread(task: Task): boolean {
  return holdsResources(task) && isMeantToRun(task)
}

/**
 * True if a slot never had a node, or its last node is down, drained, removed or no longer suitable. When capacity is scarce these
 * slots wait, and slots that have just freed their own capacity go first.
 */
export function lacksNode(view: StoreView, tasks: Iterable<Task>): boolean {
  const last = lastPlaced(tasks)
  if (last === undefined || wasDisplaced(last) || nodeIsLost(view, last)) return true
  const node = view.node(last.node as string)
  // Tasks stay on a paused node, whatever its labels.
  return node?.availability === 'active' && !maySuit(view, node, last, (task) => view.spec(task.service, task.specVersion))
}

/** True if a slot had already lost its capacity when the rollout that is under way began. */
export function lostCapacityEarlier(view: StoreView, tasks: Iterable<Task>): boolean {
  const last = lastPlaced(tasks)
  if (last === undefined || !isTerminal(last.observed)) return false
  const rollout = view.service(last.service)?.rollout
  return rollout !== undefined && isUnderWay(rollout) && last.observedAtMs < rollout.startedAtMs
}

/** True if the node meets the constraints of the task's own spec or the current spec. The task is then not evicted. */
export function maySuit(view: StoreView, node: Node, task: Pick<Task, 'service' | 'specVersion'>, specOf: SpecReader): boolean {
  const constraints = specOf(task)?.placement.constraints ?? []
  if (constraints.length === 0 || meetsConstraints(node, constraints)) return true
  const service = view.service(task.service)
  return service !== undefined && meetsConstraints(node, view.spec(service.id, service.specVersion)?.placement.constraints ?? [])
}

/** True if the task's node is removed, down or drained. Tasks stay on paused and unknown nodes, as in Swarm. */
export function nodeIsLost(view: StoreView, task: Pick<Task, 'node'>): boolean {
  if (task.node === undefined) return false
  const node = view.node(task.node)
  return node === undefined || node.state === 'down' || node.availability === 'drain'
}

/** True if the node takes tasks, or will as soon as it responds. */
export function isInService(node: Node | undefined): boolean {
  return node?.availability === 'active' && node.state !== 'down'
}

/** The newest of a slot's tasks that was assigned to a node. */
export function lastPlaced(tasks: Iterable<Task>): Task | undefined {
  return [...tasks].findLast(({ node }) => node !== undefined)
}

export type SpecReader = (task: Pick<Task, 'service' | 'specVersion'>) => ResolvedServiceSpec | undefined

/** A reader of specs for a pass over many tasks: looks each spec up once. */
export function specReader(view: StoreView): SpecReader {
  const known = new Map<string, Map<number, ResolvedServiceSpec | undefined>>()
  return ({ service, specVersion }) => {
    let versions = known.get(service)
    if (versions === undefined) {
      versions = new Map()
      known.set(service, versions)
    }
    let spec = versions.get(specVersion)
    if (spec === undefined) {
      spec = view.spec(service, specVersion)
      versions.set(specVersion, spec)
    }
    return spec
  }
}
