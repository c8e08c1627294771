/**
 * Evicts tasks from a node that no longer meets their constraints or has too few resources for their reservations. The tasks are
 * marked rejected, and the restart policy moves them. Self-fencing tasks, which must never run twice, are shut down instead.
 * Source: SwarmKit's constraint enforcer. Here the choice of tasks is deterministic, and a changed service moves by rolling
 * update.
 */

import type { TaskObservation } from '../../model/command.js'
import { type GenericNeeds, scarceKindOf } from '../../model/nodes/generic.js'
import type { Node } from '../../model/nodes/node.js'
import { addResources, noResources, type Resources, resourcesFit, subtractResources } from '../../model/spec/resources.js'
import { isTerminal, type Task } from '../../model/tasks/task.js'
import { taskStatus } from '../../model/tasks/task-status.js'
import type { Op } from '../../protocol/store/command.js'
import type { StoreView } from '../../protocol/store/view.js'
import { maySuit, type SpecReader, specReader } from '../../scheduler/index.js'
import { fencesItself } from './fencing.js'
import { emptyStep, type PlanStep } from './plan.js'
import { movableFromStalled } from './stalled-nodes.js'
import { isMeantToRun, isMigrating, isServing, movesWithinBudget } from './task-predicates.js'

/** Plans every ready and active node, one per step. */
export function* planEnforcement(view: StoreView): Generator<PlanStep, void> {
  const specOf = specReader(view)
  for (const node of [...view.nodes()]) {
    // Move unstarted tasks off a node whose disk has stalled. Their replacements wait until the node confirms the stop, which
    // needs no disk.
    const unstarted = movableFromStalled(view, node).map(({ handle }) => handle)
    if (unstarted.length > 0) yield { ops: [{ op: 'tasks.desire', tasks: unstarted, desired: 'shutdown' }], wakeAtMs: undefined }
    if (node.state !== 'ready' || node.availability !== 'active') continue
    yield needsNoEviction(view, node, specOf) ? emptyStep : { ops: enforcementOps(view, node, specOf), wakeAtMs: undefined }
  }
}

export function enforcementOps(view: StoreView, node: Node, specOf = specReader(view)): readonly Op[] {
  const out = tasksToEvict(view, node, specOf)
  // A self-fencing task must never run twice, so its replacement waits until the node reports that the task has stopped.
  const stopped = out.filter((task) => fencesItself(view, task)).map(({ handle }) => handle)
  const updates = out.filter((task) => !fencesItself(view, task)).map(rejection)
  const ops: Op[] = []
  if (updates.length > 0) ops.push({ op: 'tasks.observe', updates })
  if (stopped.length > 0) ops.push({ op: 'tasks.desire', tasks: stopped, desired: 'shutdown' })
  return ops
}

/** True if no task has to leave the node. This is the usual case, and counts suffice to establish it. */
function needsNoEviction(view: StoreView, node: Node, specOf: SpecReader): boolean {
  let cpuNanos = 0
  let memoryBytes = 0
  const generic: [GenericNeeds, number][] = []
  // Each share counts the node's tasks of one service version.
  for (const share of view.sharesOfNode(node.id)) {
    if (share.meantToRun > 0 && !maySuit(view, node, share, specOf)) return false
    const reserve = specOf(share)?.task.reserve
    if (reserve === undefined) continue
    if (reserve.generic !== undefined) generic.push([reserve.generic, share.meantToRun])
    cpuNanos += reserve.cpuNanos * share.meantToRun
    memoryBytes += reserve.memoryBytes * share.meantToRun
  }
  if (generic.length > 0 && scarceKindOf(node.description?.generic, generic) !== undefined) return false
  return node.description === undefined || resourcesFit({ cpuNanos, memoryBytes }, node.description.resources)
}

function tasksToEvict(view: StoreView, node: Node, specOf: SpecReader): readonly Task[] {
  const tasks = [...view.tasksOfNode(node.id)].filter((task) => isMeantToRun(task) && !isTerminal(task.observed))
  // A migration finishes where it is. If a service sets `availability`, its own planner moves the running tasks, replacement
  // first.
  const isSpared = (task: Task): boolean => isMigrating(view, task) || (isServing(task) && movesWithinBudget(view, task))
  const out = new Set(tasks.filter((task) => !maySuit(view, node, task, specOf) && !isSpared(task)))
  const rest = tasks.filter((task) => !out.has(task))
  for (const task of overcommittedTasks(node, rest, specOf)) out.add(task)
  const left = rest.filter((task) => !out.has(task))
  return [...out, ...beyondGeneric(node, left, specOf)]
}

/** The tasks whose generic resources (countable ones, such as GPUs) the node no longer declares. The oldest tasks stay. */
function beyondGeneric(node: Node, tasks: readonly Task[], specOf: SpecReader): readonly Task[] {
  const retained: (readonly [GenericNeeds, number])[] = []
  return tasks
    .toSorted((a, b) => a.handle - b.handle)
    .filter((task) => {
      const needs = specOf(task)?.task.reserve.generic
      if (needs === undefined) return false
      const isBeyond = scarceKindOf(node.description?.generic, [...retained, [needs, 1]]) !== undefined
      if (!isBeyond) retained.push([needs, 1])
      return isBeyond
    })
}

function rejection({ handle }: Task): TaskObservation {
  return { task: handle, state: 'rejected', ...taskStatus({ code: 'displaced' }) }
}

/** Picks tasks that reserve an overcommitted resource, newest first, until the remaining tasks fit. */
function overcommittedTasks(node: Node, tasks: readonly Task[], specOf: SpecReader): Task[] {
  const capacity = node.description?.resources
  if (capacity === undefined) return []
  const reserveOf = (task: Task): Resources => specOf(task)?.task.reserve ?? noResources
  let reserved = tasks.map(reserveOf).reduce(addResources, noResources)
  const out: Task[] = []
  for (const task of [...tasks].sort((a, b) => b.handle - a.handle)) {
    if (resourcesFit(reserved, capacity)) break
    const reserve = reserveOf(task)
    const helps =
      (reserve.cpuNanos > 0 && reserved.cpuNanos > capacity.cpuNanos) ||
      (reserve.memoryBytes > 0 && reserved.memoryBytes > capacity.memoryBytes)
    if (!helps) continue
    reserved = subtractResources(reserved, reserve)
    out.push(task)
  }
  return out
}
