/**
 * Plans the rebalancing of a service: the fewest task moves that spread it evenly. The movable tasks are notionally removed, and
 * then handed out again by water-filling, each to the node that has the fewest. On a tie, the nodes that have the most tasks now
 * keep one more. Each node is a row of the `NodeTable`. Pure.
 */
import { readSpread } from '../model/spec/constraints.js'
import type { ResolvedServiceSpec, Service } from '../model/spec/service.js'
import type { Task } from '../model/tasks/task.js'
import { sharesOf, steadyTaskOf } from '../protocol/store/resources/task/task-counts.js'
import type { StoreView } from '../protocol/store/view.js'
import { nodesOfFollowers } from './affinity.js'
import { NodeFilters } from './filters.js'
import { groupKeyOf } from './groups.js'
import { type NodeTable, nodeStatusCodes } from './node-table.js'
import { fillPenalty, penaliseStalled } from './rank.js'
import { countService, tableFor } from './scheduler.js'
import { branchesOf, sumOver, waterFill } from './spread.js'

export interface TaskMove {
  readonly task: Task
  /** The id of the node that takes the task. */
  readonly node: string
}

export interface MoveOptions {
  /** The most moves to list. Their capacity is taken, so that later services cannot plan with it. */
  readonly most: number
  /** Ids of nodes that get no task. */
  readonly closed?: ReadonlySet<string>
  /** Of a node's tasks, those with the least worth move first. */
  readonly worthOf?: (task: Task) => number
}

/** Plans the moves of several services in one pass, against a shared table of node capacity. */
export class TaskMover {
  readonly #view: StoreView
  readonly #nowMs: number
  #table: NodeTable | undefined

  constructor(view: StoreView, nowMs: number) {
    this.#view = view
    this.#nowMs = nowMs
  }

  /** `count` includes the moves that are not listed. The most crowded nodes give first, and the emptiest take first. */
  movesFor(service: Service, spec: ResolvedServiceSpec, options: MoveOptions): { count: number; moves: TaskMove[] } {
    const { most, closed, worthOf = () => 0 } = options
    const view = this.#view
    const { id, specVersion } = service
    const taskCounts = view.taskCounts(id)
    this.#table ??= tableFor(view, id)
    const table = this.#table
    countService(table, taskCounts)
    // Only steady tasks move: those that run, pass their probes and are their replica's only live task. The filters read just the
    // length of this array.
    const tasks = new Array<number>(taskCounts.steadyCount)
    const group = { key: groupKeyOf({ service: id, specVersion }), service: id, specVersion, spec, tasks }
    new NodeFilters(table, group).fillHeadroom()
    fillPenalty(table, group, taskCounts.failures, this.#nowMs)
    penaliseStalled(table)
    // No task moves to a penalised node: one on which this version has recently failed, that lacks the image, or whose disk is
    // stalled.
    for (const row of table.rows) if (table.penalty[row]! > 0 || closed?.has(table.nodes[row]!.id)) table.headroom[row] = 0
    const movable = new Int32Array(table.rows.length)
    // Count the steady tasks on each node that accepts tasks (`open`).
    for (const { node, steady } of sharesOf(taskCounts)) {
      const row = table.row(node)
      if (row !== undefined && table.status[row] === nodeStatusCodes.open) movable[row]! += steady.size
    }
    // Moving a node's last task would force the services that follow it (`placement.with`) to move too.
    for (const node of nodesOfFollowers(view, spec)) {
      const row = table.row(node)
      if (row !== undefined && movable[row]! > 0) movable[row]!--
    }
    // For each spread preference, such as a zone label, a column with the index of each node's value.
    const preferences = readSpread(spec.placement.spread).map((attribute) => table.valueColumn(attribute))
    if (preferences.length === 0 && isEven(table, movable)) return { count: 0, moves: [] }
    const layout = { table, movable, isPacked: spec.placement.strategy === 'binpack', target: new Int32Array(movable.length) }
    distribute(layout, table.rows, preferences, sumOver(table.rows, movable))
    const [givers, takers] = [rowsOfMoves(layout, -1), rowsOfMoves(layout, 1)]
    const leaving = new Map<number, Task[]>()
    const moves = takers.slice(0, most).map((to, at): TaskMove => {
      const from = givers[at]!
      const left = leaving.get(from) ?? this.#steadyOn(id, table.nodes[from]!.id).sort((a, b) => worthOf(b) - worthOf(a))
      leaving.set(from, left)
      table.give(to, spec, 1)
      return { task: left.pop() as Task, node: table.nodes[to]!.id }
    })
    return { count: takers.length, moves }
  }

  /** The service's movable tasks on a node, in slot order. */
  #steadyOn(service: string, node: string): Task[] {
    const view = this.#view
    const slots = [...view.taskCounts(service).cohorts.values()].flatMap(({ shares }) => [...(shares.get(node)?.steady ?? [])])
    return slots.sort((a, b) => a - b).flatMap((slot) => steadyTaskOf([...view.tasksOfSlot(service, slot)]) ?? [])
  }
}

interface Layout {
  /** `ofService` has the service's tasks, and `headroom` how many more each node may take. */
  readonly table: NodeTable
  readonly movable: Int32Array
  readonly isPacked: boolean
  /** The result: how many of the movable tasks each node should have. */
  readonly target: Int32Array
}

/** A fast check for the usual case, in which no move would improve the spread. */
function isEven({ rows, ofService, headroom }: NodeTable, movable: Int32Array): boolean {
  let [fullest, emptiest] = [0, Number.POSITIVE_INFINITY]
  for (const row of rows) {
    if (movable[row]! > 0) fullest = Math.max(fullest, ofService[row]!)
    if (headroom[row]! > 0) emptiest = Math.min(emptiest, ofService[row]!)
  }
  return fullest - emptiest < 2
}

/**
 * Distributes `count` tasks among `rows` into `layout.target`: first across the values of each spread preference, then across the
 * nodes.
 */
function distribute(layout: Layout, rows: Int32Array, [values, ...deeper]: readonly Int32Array[], count: number): void {
  const { table, movable, target } = layout
  const parts = (values === undefined ? Array.from(rows, (row) => Int32Array.of(row)) : branchesOf(rows, values))
    .map((part) => ({
      part,
      present: sumOver(part, table.ofService),
      own: sumOver(part, movable),
      total: sumOver(part, table.total),
    }))
    .sort((a, b) => b.present - a.present || a.total - b.total)
  const headroom = Int32Array.from(parts, ({ part, own }) => Math.min(count, own + sumOver(part, table.headroom)))
  const level = Int32Array.from(parts, ({ present, own }) => present - own)
  // Passing `level` as the tie-breaker makes the order of `parts` decide who gets the remainder.
  const assigned =
    values === undefined && layout.isPacked
      ? keepPacked(parts, headroom, count)
      : waterFill({ level, headroom, tie: level }, count)
  for (const [at, { part }] of parts.entries()) {
    if (values === undefined) target[part[0]!] = assigned[at]!
    else distribute(layout, part, deeper, assigned[at]!)
  }
}

/** Packed tasks move only between the values of a spread preference. The nodes with the most tasks keep theirs, and take more. */
function keepPacked(nodes: readonly { readonly own: number }[], headroom: Int32Array, count: number): Int32Array {
  const assigned = new Int32Array(nodes.length)
  let left = count
  for (const bounds of [nodes.map(({ own }) => own), headroom]) {
    for (const [at, bound] of bounds.entries()) {
      const more = Math.min(left, bound - assigned[at]!)
      assigned[at]! += more
      left -= more
    }
  }
  return assigned
}

/**
 * Lists a node's row once for each task that it takes (`sign` 1) or gives up (-1). The emptiest takers and the fullest givers
 * come first.
 */
function rowsOfMoves({ table, movable, target }: Layout, sign: 1 | -1): readonly number[] {
  const units: { readonly row: number; readonly rank: number }[] = []
  for (const row of table.rows)
    for (let nth = 0; nth < sign * (target[row]! - movable[row]!); nth++)
      units.push({ row, rank: sign * table.ofService[row]! + nth })
  return units.sort((a, b) => a.rank - b.rank).map(({ row }) => row)
}
