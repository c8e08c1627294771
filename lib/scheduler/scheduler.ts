/**
 * One pass of the scheduler, which runs on the leader. It assigns pending tasks to nodes in groups (the tasks of one service
 * version), and reports why any could not be placed. Replacements go first, then new tasks, in fair order if there are namespaces
 * or priorities. For each group it filters the nodes, keeps tasks with their data, and spreads or packs the rest.
 *
 * Pure: it yields operations, and the store checks each assignment again when it applies them.
 */

import { readSpread } from '../model/spec/constraints.js'
import type { ResolvedServiceSpec, Service } from '../model/spec/service.js'
import type { Op } from '../protocol/store/command.js'
import { sharesOf, type TaskCounts } from '../protocol/store/resources/task/task-counts.js'
import type { StoreView } from '../protocol/store/view.js'
import { binPacker } from './binpack.js'
import { explainPlacement, type PlacementReport } from './explain.js'
import { FairQueue, priorityOf } from './fair-queue.js'
import { NodeFilters } from './filters.js'
import {
  awaitsPlacement,
  countsForSpread,
  groupKeyOf,
  lacksNode,
  lostCapacityEarlier,
  specReader,
  type TaskGroup,
} from './groups.js'
import { HandoverReservations } from './handover.js'
import { NodeTable, nodeStatusCodes } from './node-table.js'
import { pendingGroups } from './pending.js'
import { placePinned } from './pinned.js'
import { fillPenalty, penaliseStalled } from './rank.js'
import { ReservedCapacity, unreplacedTasks } from './reserved-capacity.js'
import { spreadTasks } from './spread.js'
import { emptyPlacementStep, type PlacementStep, rowsPerStep } from './step.js'
import { placeStaying } from './sticky-placement.js'
import { VolumePlacer } from './volumes.js'

/**
 * Yields some read-only steps, then one step per group. Nodes and free resources are read once and then updated only with this
 * plan's assignments. The store catches nodes that were lost meanwhile, and the next plan finds capacity that was freed.
 */
export function* placementSteps(view: StoreView, nowMs: number): Generator<PlacementStep, void> {
  const groups = yield* pendingGroups(view)
  if (groups.length === 0) return

  const table = new NodeTable(view)
  const specOf = specReader(view)
  const reserved = new ReservedCapacity(view, groups, yield* unreplacedTasks(view, nowMs))
  let rows = 0
  for (const { id } of table.nodes) {
    // Count a node's tasks within one step, so that its free resources are consistent. A share is one service version's tasks on
    // the node.
    for (const share of view.sharesOfNode(id)) {
      table.count(share, specOf(share))
      rows++
    }
    // Also keep the capacity of tasks whose replacements cannot be placed yet. They hold resources, but do not count for
    // spreading.
    for (const task of reserved.on(id)) table.count({ node: id, holding: 1, meantToRun: 0 }, specOf(task))
    if (++rows > rowsPerStep) {
      rows = 0
      yield emptyPlacementStep
    }
  }
  // Place replacements first. On a full cluster, another service must not take the capacity that an update or crash briefly frees.
  const [releasedGroups, replacementGroups, newGroups]: [TaskGroup[], TaskGroup[], TaskGroup[]] = [[], [], []]
  // A service with `placement.with` is placed after the service that it runs with.
  const follows = ({ service }: TaskGroup): number => Number(view.service(service)?.spec.placement?.with !== undefined)
  for (const group of table.hasAffinities ? groups.toSorted((a, b) => follows(a) - follows(b)) : groups) {
    if (!group.hasReplacements) {
      newGroups.push(group)
      continue
    }
    // In order of placement: the tasks that a volume move or restore has just released, ordinary replacements, replacements that
    // had no capacity before the rollout, and tasks whose slot (replica) is new or has lost its node.
    const [released, replacing, waiting, nodeless]: [number[], number[], number[], number[]] = [[], [], [], []]
    for (const handle of group.tasks) {
      const task = view.task(handle)
      const isNew = task === undefined || task.generation === 1 || lacksNode(view, view.tasksOfSlot(group.service, task.slot))
      if (reserved.released.has(handle)) released.push(handle)
      else if (isNew) nodeless.push(handle)
      // This slot lost its capacity before the rollout began. It must not take what the rollout frees for another slot, or the
      // rollout would fail for lack of capacity.
      else if (lostCapacityEarlier(view, view.tasksOfSlot(group.service, task.slot))) waiting.push(handle)
      else replacing.push(handle)
      if (++rows > rowsPerStep) {
        rows = 0
        yield emptyPlacementStep
      }
    }
    if (released.length > 0) releasedGroups.push({ ...group, tasks: released })
    if (replacing.length > 0) replacementGroups.push({ ...group, tasks: replacing })
    if (waiting.length > 0) replacementGroups.push({ ...group, tasks: waiting })
    if (nodeless.length > 0) newGroups.push({ ...group, tasks: nodeless })
  }
  // While a deploy renames a service, its capacity is withheld from all others. `lend` makes it available to that service.
  const handovers = new HandoverReservations(view, table, nowMs)
  if (handovers.endsAtMs !== undefined) yield { ...emptyPlacementStep, wakeAtMs: handovers.endsAtMs }
  // Splits each group by the nodes that have its tasks' volumes.
  const placer = new VolumePlacer(view, (group) => handovers.lend(group.spec, () => place(table, group, view, nowMs)))
  /**
   * The saved task counts per node of services that may be placed again in this pass. The view may not show this pass's
   * assignments yet.
   */
  const counts = new Map<string, Int32Array>()
  const isFair = view.namespaceCount() > 0 || newGroups.some((group) => priorityOf(view, group) !== 0)
  let last: { readonly service: string; readonly mayReturn: boolean } | undefined
  const placeGroup = (group: TaskGroup, mayBePlacedAgain: boolean): Iterable<PlacementStep> => {
    const { service } = group
    if (service !== last?.service) {
      if (last?.mayReturn) counts.set(last.service, table.ofService.slice())
      const counted = counts.get(service)
      if (counted === undefined) {
        countService(table, view.taskCounts(service))
        discountReplacedTasks(table, view, group)
      } else table.ofService.set(counted)
    }
    last = { service, mayReturn: mayBePlacedAgain }
    return placer.place(group)
  }
  for (const group of [...releasedGroups, ...replacementGroups]) yield* placeGroup(group, true)
  if (isFair) yield* new FairQueue(view, table, (group) => placeGroup(group, true)).serve(newGroups)
  else for (const group of newGroups) yield* placeGroup(group, false)
}

/** Explains why no node can take another task of the service's current spec. Undefined if some node can. */
export function placementBlocker(view: StoreView, { id, specVersion }: Service, nowMs = 0): PlacementReport | undefined {
  const spec = view.spec(id, specVersion)
  if (spec === undefined) return undefined
  const table = tableFor(view, id)
  // A group of one dummy task. `fillHeadroom` returns how many tasks fit on all nodes together.
  const group: TaskGroup = { key: groupKeyOf({ service: id, specVersion }), service: id, specVersion, spec, tasks: [0] }
  const filters = new NodeFilters(table, group)
  return filters.fillHeadroom() > 0 ? undefined : explainPlacement(table, filters, group, 0, nowMs)
}

/**
 * How many more tasks of this spec would fit, at most `count` per node, supposing that the node `opened` accepted tasks and the
 * node `closed` were drained.
 */
export function capacityFor(
  view: StoreView,
  service: string,
  spec: ResolvedServiceSpec,
  count: number,
  { opened, closed }: { readonly opened?: string | undefined; readonly closed?: string },
): number {
  const table = tableFor(view, service)
  for (const [row, { id }] of table.nodes.entries()) {
    if (id === opened) table.status[row] = nodeStatusCodes.open
    if (id === closed) table.status[row] = nodeStatusCodes.drained
  }
  return new NodeFilters(table, { key: '', service, specVersion: 0, spec, tasks: new Array<number>(count) }).fillHeadroom()
}

export function tableFor(view: StoreView, service: string): NodeTable {
  const table = new NodeTable(view)
  const specOf = specReader(view)
  for (const node of table.nodes) for (const share of view.sharesOfNode(node.id)) table.count(share, specOf(share))
  countService(table, view.taskCounts(service))
  return table
}

/**
 * A task that has a successor does not count for spreading. Otherwise successors would avoid their own nodes, and an update would
 * leave the service unevenly spread. With `maxPerNode` both tasks count, because that limit holds at all times.
 */
function discountReplacedTasks(table: NodeTable, view: StoreView, { service, spec }: TaskGroup): void {
  if (spec.placement.maxPerNode > 0 || view.runningOfService(service).size === 0) return
  // `eventful` slots neither run one healthy task nor are starting their first. No other can have two live tasks.
  for (const slot of view.taskCounts(service).eventful) {
    const live = [...view.tasksOfSlot(service, slot)].filter((task) => countsForSpread(task) || awaitsPlacement(task))
    const row = live.length > 1 ? table.row(live[0]?.node ?? '') : undefined
    if (row === undefined || table.ofService[row] === 0) continue
    table.ofService[row]! -= 1
    table.total[row]! -= 1
  }
}

export function countService(table: NodeTable, taskCounts: TaskCounts): void {
  table.ofService.fill(0)
  for (const { node, meantToRun } of sharesOf(taskCounts)) {
    const row = table.row(node)
    if (row !== undefined && !table.isDown(row)) table.ofService[row]! += meantToRun
  }
}

function place(table: NodeTable, group: TaskGroup, view: StoreView, nowMs: number): PlacementStep {
  if (group.spec.mode.isGlobal) return placePinned(table, new NodeFilters(table, group), group, view, nowMs)
  // First place the tasks that have a preferred node: the one with their slot's data, or with services that must run beside them.
  const { tasks, nodes, others } = placeStaying(table, group, view, nowMs)
  const step = others.length === 0 ? emptyPlacementStep : placeAnywhere(table, { ...group, tasks: others }, view, nowMs)
  return tasks.length === 0 ? step : { ...step, ops: [{ op: 'tasks.assign', tasks, nodes }, ...step.ops] }
}

function placeAnywhere(table: NodeTable, group: TaskGroup, view: StoreView, nowMs: number): PlacementStep {
  const filters = new NodeFilters(table, group)
  const placeable = Math.min(group.tasks.length, filters.fillHeadroom())
  if (placeable > 0) {
    // Rank the nodes with recent failures or a stalled disk last. Failures are ignored if the group's volumes dictate its node
    // (`owners`).
    fillPenalty(table, group, group.owners === undefined ? view.taskCounts(group.service).failures : [], nowMs)
    penaliseStalled(table)
    const preferences = readSpread(group.spec.placement.spread).map((attribute) => table.valueColumn(attribute))
    spreadTasks(
      table,
      preferences,
      placeable,
      group.spec.placement.strategy === 'binpack' ? binPacker(group.spec.task.reserve) : undefined,
    )
  }
  const nodes = placeable > 0 ? handOut(table, group) : []
  const op: Op = { op: 'tasks.assign', tasks: group.tasks.slice(0, nodes.length), nodes }
  return {
    ops: nodes.length > 0 ? [op] : [],
    report: nodes.length < group.tasks.length ? explainPlacement(table, filters, group, nodes.length, nowMs) : undefined,
  }
}

/**
 * Commits `table.assigned` to the table and returns a node for each task, round-robin so that adjacent slots get different nodes.
 */
function handOut(table: NodeTable, group: TaskGroup): string[] {
  const ids: string[] = []
  let open: { readonly row: number; left: number }[] = []
  for (let row = 0; row < table.assigned.length; row++) {
    const left = table.assigned[row]!
    if (left === 0) continue
    open.push({ row, left })
    table.give(row, group.spec, left)
  }
  while (open.length > 0) {
    for (const entry of open) {
      ids.push(table.nodes[entry.row]!.id)
      entry.left--
    }
    open = open.filter(({ left }) => left > 0)
  }
  return ids
}
