/**
 * A global service has one slot (replica) for each node that suits it. The slot's tasks are pinned to that node and never move. A
 * node is in service if it can take tasks now. Pure.
 * Source: SwarmKit's global orchestrator. Here global slots have numbers, so restarts and rollouts treat all slots alike.
 */

import type { Node } from '../../model/nodes/node.js'
import { meetsConstraints } from '../../model/spec/constraints.js'
import type { ResolvedServiceSpec } from '../../model/spec/service.js'
import type { Task } from '../../model/tasks/task.js'
import type { StoreView } from '../../protocol/store/view.js'
import { breaksAffinity, isInService, rulesForStaying } from '../../scheduler/index.js'
import { isLingering } from './task-predicates.js'
import type { SlotState } from './update.js'

export interface GlobalSlots {
  /** One slot for each node that should have a task now, by number. Suspended slots are left out, and so left alone. */
  readonly slotStates: readonly SlotState[]
  /** Tasks to remove. */
  readonly surplus: readonly Task[]
}

/** @param all Every slot of the service that has tasks. */
export function globalSlots(view: StoreView, spec: ResolvedServiceSpec, all: readonly SlotState[]): GlobalSlots {
  const unserved = new Set(nodesFor(view, spec))
  const suitsNoNode = unserved.size === 0
  const slotStates: SlotState[] = []
  const surplus: Task[] = []
  for (const slotState of all) {
    const node = slotState.slot.tasks.at(-1)?.pinnedNode ?? ''
    if (unserved.delete(node)) {
      slotStates.push({ ...slotState, node })
      continue
    }
    // A mistyped constraint must not stop the service everywhere.
    const stays = keepsSlot(view, view.node(node), slotState) || (suitsNoNode && slotState.occupancy.state === 'filled')
    surplus.push(...slotState.slot.tasks.filter((task) => task.desired !== 'remove' && (!stays || task.node === undefined)))
  }
  const taken = new Set(all.map(({ slot }) => slot.number))
  let number = 1
  for (const node of unserved) {
    while (taken.has(number)) number++
    slotStates.push({ slot: { number: number++, tasks: [] }, occupancy: { state: 'vacant' }, node })
  }
  return { slotStates: slotStates.sort((a, b) => a.slot.number - b.slot.number), surplus }
}

/** The number of slots that should have a task of this spec now, in any mode. */
export function desiredOf(view: StoreView, spec: ResolvedServiceSpec): number {
  return spec.mode.isGlobal ? nodesFor(view, spec).length : spec.mode.replicas
}

/** True if the service asks for no task now. A global service whose constraints exclude the nodes of its tasks still does. */
export function isIdle(view: StoreView, service: string, spec: ResolvedServiceSpec): boolean {
  if (desiredOf(view, spec) > 0) return false
  return !spec.mode.isGlobal || ![...view.runningOfService(service).keys()].some((node) => isInService(view.node(node)))
}

/** True for a global task whose node takes no tasks now. Its slot is neither restarted nor updated until the node does. */
export function isSuspended(view: StoreView, { pinnedNode, desired }: Task): boolean {
  return pinnedNode !== undefined && desired !== 'remove' && !isInService(view.node(pinnedNode))
}

/** Resources and ports do not count here. A node that lacks them gets a pending task, which gives the reason. */
function nodesFor(view: StoreView, spec: ResolvedServiceSpec): readonly string[] {
  const { task, placement } = spec
  const rules = rulesForStaying(view, spec)
  return [...view.nodes()]
    .filter((node) => isInService(node) && node.description?.drivers.includes(task.driver))
    .filter((node) => meetsConstraints(node, placement.constraints) && !rules.some((rule) => breaksAffinity(rule, node.id)))
    .map(({ id }) => id)
}

/**
 * Whether an unavailable node keeps its slot. A paused or down node does. A drained node keeps it only for a task that may stay
 * during the drain, or for finished work, which must not run again.
 */
function keepsSlot(view: StoreView, node: Node | undefined, { occupancy }: SlotState): boolean {
  if (node === undefined || isInService(node)) return false
  if (occupancy.state === 'filled' && isLingering(view, occupancy.task)) return true
  return node.availability !== 'drain' || (occupancy.state === 'ended' && occupancy.decision.kind === 'finished')
}
