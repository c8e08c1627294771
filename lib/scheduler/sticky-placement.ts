/**
 * Sends a replacement task back to a preferred node, if that has capacity: the node with the unbound data of its slot (replica),
 * or one where followers run (services with `placement.with` on this one). Unbound data, such as an image's VOLUME, is on a node
 * without the task being pinned there.
 *
 * The giver is the slot's previous task, whose data the new one takes over. A parked slot, which was scaled away with its data
 * kept, has none, but its service has recorded its node. Pure.
 */

import { noResources, resourcesFit } from '../model/spec/resources.js'
import type { ResolvedServiceSpec } from '../model/spec/service.js'
import { endedWithNode, isTerminal, type Task } from '../model/tasks/task.js'
import { hasReason } from '../model/tasks/task-status.js'
import { lastRunOf } from '../protocol/store/resources/volume/queries.js'
import { hasUnboundMounts, returnsToItsNode } from '../protocol/store/resources/volume/slot-queries.js'
import type { StoreView } from '../protocol/store/view.js'
import { nodesOfFollowers } from './affinity.js'
import { NodeFilters } from './filters.js'
import { isInService, lastPlaced, type TaskGroup } from './groups.js'
import { type NodeTable, nodeStatusCodes } from './node-table.js'
import { fillPenalty, isLightPenalty } from './rank.js'
import { hasCapacityOn } from './suitable.js'

export interface StickyPlacement {
  readonly tasks: readonly number[]
  readonly nodes: readonly string[]
  /** The tasks that may go anywhere. A task in neither list waits for capacity on the node with its data. */
  readonly others: readonly number[]
}

/**
 * The task whose unbound data this task would take over. A task that starts while its predecessor keeps running takes over none.
 */
export function volumeGiverOf(view: StoreView, task: Task): Task | undefined {
  const last = lastRunOf(view, task.service, task.slot)
  if (last === undefined) return undefined
  const [service, spec] = [view.service(task.service), view.spec(task.service, task.specVersion)]
  // Tasks up to `imageVolumesVersion` may have data in their image's VOLUME.
  const hasImageData = last.specVersion <= (service?.imageVolumesVersion ?? 0)
  if (!hasImageData && !(spec && hasUnboundMounts(spec))) return undefined
  // A host that shuts down is marked down before its tasks are reported as stopped.
  const node = view.node(last.node ?? '')
  if (node?.state === 'down' && node.shutdownAtMs !== undefined) return last
  return last.observed === 'running' && last.desired === 'running' && task.desired === 'running' ? undefined : last
}

/**
 * True if the task of a parked slot should wait for this node, which has its data. It waits if the node is merely slow to
 * register, or if other tasks have taken its capacity, because neither would have moved a slot that had kept running.
 */
export function awaitsNode(view: StoreView, task: Task, id: string): boolean {
  const node = view.node(id)
  const service = view.service(task.service)
  const spec = view.spec(task.service, task.specVersion)
  if (node?.availability !== 'active' || node.state === 'down' || service === undefined || spec === undefined) return false
  if (!resourcesFit(spec.task.reserve, node.description?.resources ?? noResources)) return false
  const fitsThere = (each: ResolvedServiceSpec): boolean => hasCapacityOn(view, service, each, id)
  return node.state !== 'ready' || (!fitsThere(spec) && fitsThere({ ...spec, task: { ...spec.task, reserve: noResources } }))
}

/** Such a node takes no task now, but soon responds or is marked down. A short stall must not separate a slot from its data. */
export function isUnresponsive(view: StoreView, id: string): boolean {
  const node = view.node(id)
  return isInService(node) && node?.state !== 'ready'
}

/** True if a slot with data on this node should wait for the node to reboot, and then for the end of a pause. */
export function awaitsBoot(view: StoreView, id: string, giver: Task | undefined): boolean {
  const node = view.node(id)
  if (node === undefined || node.availability === 'drain') return false
  if (node.shutdownAtMs !== undefined) return true
  return node.availability === 'pause' && node.state === 'ready' && giver !== undefined && hasReason(giver, 'peer-stopped')
}

/** True if the task is on the node of its slot's unbound data, or of its service's followers. A replacement would return there. */
export function isDrawnToNode(view: StoreView, task: Task, spec: ResolvedServiceSpec): boolean {
  const parked = view.service(task.service)?.parked?.find(({ slot }) => slot === task.slot)
  const owner = volumeGiverOf(view, task)?.node ?? view.nodeByName(parked?.nodeName ?? '')?.id
  return owner === task.node || [...nodesOfFollowers(view, spec)].includes(task.node ?? '')
}

/**
 * Assigns those of a group's pending tasks that have a preferred node. The table's `headroom` is how many of them each node can
 * take.
 */
export function placeStaying(table: NodeTable, group: TaskGroup, view: StoreView, nowMs: number): StickyPlacement {
  const service = view.service(group.service)
  // A group with `owners` is pinned by its volumes, and needs no preference.
  if (group.owners !== undefined) return { tasks: [], nodes: [], others: group.tasks }
  if (service === undefined || !returnsToItsNode(service, group.spec)) return placeBesideFollowers(table, group, view, nowMs)
  const [tasks, nodes, others]: [number[], string[], number[]] = [[], [], []]
  new NodeFilters(table, group).fillHeadroom()
  // Ignore the tasks that failed with their node, for example while its engine was down. They must not separate the other slots
  // from their data once it is back.
  const failures = [...view.taskCounts(service.id).failures].filter((task) => !endedWithNode(task))
  fillPenalty(table, group, failures, nowMs)
  /** Whether a task should wait for the node with its data, on which the table has no headroom. */
  const waitsFor = (node: string, row: number, task: Task, giver: Task | undefined): boolean => {
    const fits = (): boolean => hasCapacityOn(view, service, group.spec, node, giver)
    // A pass pauses between its steps, so the node may have booted or freed capacity meanwhile. The next pass will see that.
    if (table.version !== view.version && fits()) return true
    if (giver === undefined) return awaitsNode(view, task, node)
    const willFreeCapacity = !isTerminal(giver.observed) && table.status[row] === nodeStatusCodes.open && fits()
    return willFreeCapacity || isUnresponsive(view, node)
  }
  const parkedOn = new Map(service.parked?.map(({ slot, nodeName }) => [slot, view.nodeByName(nodeName)?.id]))
  for (const handle of group.tasks) {
    const task = view.task(handle)
    const giver = task && volumeGiverOf(view, task)
    const node = giver?.node ?? parkedOn.get(task?.slot ?? 0)
    if (awaitsBoot(view, node ?? '', giver)) continue
    const row = table.row(node ?? '')
    // Give up on a node that is gone, lacks the image, has rejected a task, or has seen many early failures.
    const isShunned = row === undefined || !isLightPenalty(table.penalty[row]!) || (task && wasRejectedInOutage(view, task, node))
    if (node === undefined || isShunned) others.push(handle)
    else if (table.headroom[row]! > 0) {
      table.headroom[row]! -= 1
      table.give(row, group.spec, 1)
      tasks.push(handle)
      nodes.push(node)
    } else if (!waitsFor(node, row, task as Task, giver)) others.push(handle)
  }
  const rest = placeBesideFollowers(table, { ...group, tasks: others }, view, nowMs)
  return { tasks: [...tasks, ...rest.tasks], nodes: [...nodes, ...rest.nodes], others: rest.others }
}

/** True if this node rejected the slot's last task because its engine was down. */
function wasRejectedInOutage(view: StoreView, { service, slot }: Task, node: string | undefined): boolean {
  const last = lastPlaced(view.tasksOfSlot(service, slot))
  return last?.observed === 'rejected' && last.node === node && endedWithNode(last)
}

/** Gives one task to each node whose followers have lost the service, or are about to. Otherwise those would have to move. */
function placeBesideFollowers(table: NodeTable, group: TaskGroup, view: StoreView, nowMs: number): StickyPlacement {
  const hosts = table.hasAffinities ? [...nodesOfFollowers(view, group.spec)].sort() : []
  if (hosts.length === 0) return { tasks: [], nodes: [], others: group.tasks }
  new NodeFilters(table, group).fillHeadroom()
  fillPenalty(table, group, view.taskCounts(group.service).failures, nowMs)
  const nodes: string[] = []
  for (const node of hosts) {
    const row = table.row(node)
    if (row === undefined || nodes.length === group.tasks.length) continue
    if (table.ofService[row]! > 0 || table.headroom[row] === 0 || !isLightPenalty(table.penalty[row]!)) continue
    table.give(row, group.spec, 1)
    nodes.push(node)
  }
  return { tasks: group.tasks.slice(0, nodes.length), nodes, others: group.tasks.slice(nodes.length) }
}
