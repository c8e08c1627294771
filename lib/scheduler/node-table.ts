/**
 * The scheduler's working table: the free resources and task counts of all nodes, with a row for each node and a typed array for
 * each column. It is built once per scheduling pass, and updated as the pass assigns each group: the pending tasks of one service
 * version.
 */

import { minimumLevel } from '../base/version.js'
import { nodeLevelOf } from '../model/level.js'
import { amountOf, type GenericNeeds, ofKind } from '../model/nodes/generic.js'
import type { Node } from '../model/nodes/node.js'
import { attributeOf, type ConstraintAttribute, meetsConstraint, readConstraints } from '../model/spec/constraints.js'
import type { ResolvedServiceSpec } from '../model/spec/service.js'
import type { ReservedAmounts } from '../model/stacks/release.js'
import { levelOfTask } from '../model/tasks/task-level.js'
import { namespaceOf } from '../model/tenants/namespace.js'
import { claimsOfTask, type PortClaim, portsCollide } from '../model/traffic/port.js'
import { RoutedPlacement } from '../protocol/store/resources/routed/queries.js'
import type { NodeVersionTasks } from '../protocol/store/resources/task/task-counts.js'
import type { StoreView } from '../protocol/store/view.js'
import { affinitiesOf, affinityKeyOf, type ResolvedAffinityRule, rulesForPlacing } from './affinity.js'

/** Whether a node accepts tasks at all (`open`), or why it does not. */
export const nodeStatusCodes = { open: 0, down: 1, unknown: 2, drained: 3, paused: 4, degraded: 5 } as const

/** A fixed port, and the name of the service whose task has it. */
export interface OccupiedPort extends PortClaim {
  readonly service: string
  readonly namespace: string | undefined
}

/** Row i of every column is `nodes[i]`; rows are in the order of node ids. Amounts are whole numbers, so sums are exact. */
export class NodeTable {
  /** The version of the store from which the nodes were read. */
  readonly version: number
  readonly nodes: readonly Node[]
  /** Every row number, ascending. */
  readonly rows: Int32Array
  readonly status: Uint8Array
  readonly freeCpuNanos: Float64Array
  readonly freeMemoryBytes: Float64Array
  /** Tasks of all services that count for spreading. */
  readonly total: Int32Array
  /** Scratch for the service being placed: its tasks per node. */
  readonly ofService: Int32Array
  /** Scratch for the group being placed: a penalty for its recent failures on each node. */
  readonly penalty: Int32Array
  /** Scratch for the group being placed: how many of its tasks still fit. */
  readonly headroom: Int32Array
  /** Scratch for the result of spreading or packing: how many of the group's tasks each node gets. */
  readonly assigned: Int32Array

  /** The resources of the nodes that are neither down nor drained. */
  readonly capacity = { cpuNanos: 0, memoryBytes: 0 }
  /** What each namespace's tasks reserve on those nodes. */
  readonly reservedByNamespace = new Map<string, { cpuNanos: number; memoryBytes: number }>()

  /** The fixed ports of the tasks on each node, by row. */
  readonly #ports = new Map<number, OccupiedPort[]>()
  /** The generic (countable) resources, such as GPUs, that tasks hold, by kind and row. */
  readonly #generic = new Map<string, Int32Array>()
  /**
   * The nodes to which this pass has assigned each service's tasks, by `affinityKeyOf`. Only services involved in affinity rules
   * are recorded.
   */
  readonly #planned = new Map<string, Set<string>>()
  readonly #view: StoreView
  readonly #affinities: ReadonlyMap<string, unknown>
  readonly #rows = new Map<string, number>()
  readonly #constraintMasks = new Map<string, Uint8Array>()
  readonly #driverMasks = new Map<string, Uint8Array>()
  readonly #levelMasks = new Map<number, Uint8Array>()
  readonly #values = new Map<string, Int32Array>()

  constructor(view: StoreView) {
    this.version = view.version
    this.#view = view
    this.#affinities = affinitiesOf(view)
    this.nodes = [...view.nodes()]
    const rows = this.nodes.length
    this.rows = Int32Array.from(this.nodes.keys())
    this.status = new Uint8Array(rows)
    this.freeCpuNanos = new Float64Array(rows)
    this.freeMemoryBytes = new Float64Array(rows)
    this.total = new Int32Array(rows)
    this.ofService = new Int32Array(rows)
    this.penalty = new Int32Array(rows)
    this.headroom = new Int32Array(rows)
    this.assigned = new Int32Array(rows)
    for (const [row, node] of this.nodes.entries()) {
      this.#rows.set(node.id, row)
      this.status[row] = statusOf(node)
      this.freeCpuNanos[row] = node.description?.resources.cpuNanos ?? 0
      this.freeMemoryBytes[row] = node.description?.resources.memoryBytes ?? 0
      if (!this.#countsTowardsCapacity(row)) continue
      this.capacity.cpuNanos += this.freeCpuNanos[row]
      this.capacity.memoryBytes += this.freeMemoryBytes[row]
    }
  }

  /** The check of whether a node can take a task on routed networks, whose addresses work across nodes. */
  routedPlacement(task: ResolvedServiceSpec['task']): RoutedPlacement | undefined {
    return RoutedPlacement.of(this.#view, task)
  }

  row(node: string): number | undefined {
    return this.#rows.get(node)
  }

  /**
   * Takes tasks that are on a node into account. `holding` counts all unfinished tasks, which hold their reservations.
   * `meantToRun` leaves out the stopping ones, which do not count for spreading.
   */
  count(
    { node, holding, meantToRun }: Pick<NodeVersionTasks, 'node' | 'holding' | 'meantToRun'>,
    spec: ResolvedServiceSpec | undefined,
  ): void {
    const row = this.row(node)
    if (row === undefined) return
    if (spec !== undefined) this.#reserveResources(row, spec, holding)
    if (!this.isDown(row)) this.total[row]! += meantToRun
  }

  /** Tasks on a node that is down do not count for spreading. They are replaced even though the node may return. */
  isDown(row: number): boolean {
    return this.status[row] === nodeStatusCodes.down
  }

  /** Gives `count` tasks of the group to a node. */
  give(row: number, spec: ResolvedServiceSpec, count: number): void {
    this.#reserveResources(row, spec, count)
    this.total[row]! += count
    this.ofService[row]! += count
    const key = this.hasAffinities ? affinityKeyOf(spec.task.namespace, spec.name) : ''
    if (this.#affinities.has(key)) this.#planned.set(key, (this.#planned.get(key) ?? new Set<string>()).add(this.nodes[row]!.id))
  }

  /** Sets capacity aside on a node without assigning a task. A `sign` of -1 gives it back. */
  withhold(node: string, { cpuNanos = 0, memoryBytes = 0, ...kinds }: ReservedAmounts, sign: 1 | -1): void {
    const row = this.row(node)
    if (row === undefined) return
    this.freeCpuNanos[row]! -= sign * cpuNanos
    this.freeMemoryBytes[row]! -= sign * memoryBytes
    for (const [key, amount] of Object.entries(kinds)) this.#takeGeneric(row, { [key.slice('generic '.length)]: amount }, sign)
  }

  /** False if no service has `placement.with` or `placement.apartFrom`. */
  get hasAffinities(): boolean {
    return this.#affinities.size > 0
  }

  /** The rules of affinity for a task of this spec, with the assignments of this pass. */
  rulesFor(spec: ResolvedServiceSpec): readonly ResolvedAffinityRule[] {
    return this.hasAffinities ? rulesForPlacing(this.#view, spec, this.#planned) : []
  }

  /** What one task takes of a generic resource on a node, and what is free there. */
  generic(row: number, kind: string, need: number | 'all'): { readonly amount: number; readonly free: number } {
    const offered = ofKind(this.nodes[row]!.description?.generic, kind) ?? 0
    return { amount: amountOf(need, offered), free: Math.max(0, offered - (this.#generic.get(kind)?.[row] ?? 0)) }
  }

  /** The first of these ports that a task on the node already has. */
  occupiedPort(row: number, claims: readonly PortClaim[]): OccupiedPort | undefined {
    return this.#ports.get(row)?.find((occupied) => claims.some((claim) => portsCollide(claim, occupied)))
  }

  #reserveResources(row: number, { name, task }: ResolvedServiceSpec, count: number): void {
    const { reserve } = task
    if (task.ports !== undefined && count > 0) {
      const occupied = claimsOfTask(task).map((claim) => ({ ...claim, service: name, namespace: task.namespace }))
      this.#ports.set(row, [...(this.#ports.get(row) ?? []), ...occupied])
    }
    if (reserve.generic !== undefined) this.#takeGeneric(row, reserve.generic, count)
    this.freeCpuNanos[row]! -= reserve.cpuNanos * count
    this.freeMemoryBytes[row]! -= reserve.memoryBytes * count
    if ((reserve.cpuNanos === 0 && reserve.memoryBytes === 0) || !this.#countsTowardsCapacity(row)) return
    const reserved = this.reservedByNamespace.get(namespaceOf(task)) ?? { cpuNanos: 0, memoryBytes: 0 }
    reserved.cpuNanos += reserve.cpuNanos * count
    reserved.memoryBytes += reserve.memoryBytes * count
    this.reservedByNamespace.set(namespaceOf(task), reserved)
  }

  #takeGeneric(row: number, needs: GenericNeeds, count: number): void {
    for (const [kind, need] of Object.entries(needs)) {
      const reserved = this.#generic.get(kind) ?? new Int32Array(this.nodes.length)
      reserved[row]! += this.generic(row, kind, need).amount * count
      this.#generic.set(kind, reserved)
    }
  }

  #countsTowardsCapacity(row: number): boolean {
    return this.status[row] !== nodeStatusCodes.down && this.status[row] !== nodeStatusCodes.drained
  }

  /** Per node 0, or 1 + the index of the first constraint it does not meet. Remembered for the pass. */
  constraintMask(texts: readonly string[]): Uint8Array {
    const signature = JSON.stringify(texts)
    let mask = this.#constraintMasks.get(signature)
    if (mask === undefined) {
      mask = this.#evaluate(texts)
      this.#constraintMasks.set(signature, mask)
    }
    return mask
  }

  #evaluate(texts: readonly string[]): Uint8Array {
    const mask = new Uint8Array(this.nodes.length)
    // Iterate backwards, so that the first unmet constraint wins. Beyond 255 constraints only the reported index is wrong.
    for (const [index, constraint] of [...readConstraints(texts).entries()].reverse()) {
      for (const [row, node] of this.nodes.entries()) {
        if (typeof constraint === 'string' || !meetsConstraint(node, constraint)) mask[row] = Math.min(index + 1, 255)
      }
    }
    return mask
  }

  /** Per node 1 when it offers the driver. Remembered for the pass. */
  driverMask(driver: string): Uint8Array {
    let mask = this.#driverMasks.get(driver)
    if (mask === undefined) {
      mask = Uint8Array.from(this.nodes, (node) => (node.description?.drivers.includes(driver) ? 1 : 0))
      this.#driverMasks.set(driver, mask)
    }
    return mask
  }

  /** Per node 1 if its skein version supports the task's feature level. Cached for the pass. */
  levelMask(task: ResolvedServiceSpec['task']): Uint8Array {
    const level = levelOfTask(task)
    let mask = this.#levelMasks.get(level)
    if (mask === undefined) {
      // A record below the minimum is out of date, because the node can only register again with a newer release.
      mask = Uint8Array.from(this.nodes, (node) => (Math.max(minimumLevel, nodeLevelOf(node)) >= level ? 1 : 0))
      this.#levelMasks.set(level, mask)
    }
    return mask
  }

  /** Per node, the index of its attribute value among all distinct values, sorted. Cached for the pass. */
  valueColumn(attribute: ConstraintAttribute): Int32Array {
    const key = attribute.name === 'label' ? `label ${attribute.label}` : attribute.name
    let column = this.#values.get(key)
    if (column === undefined) {
      const values = this.nodes.map((node) => attributeOf(node, attribute))
      const ranks = new Map([...new Set(values)].sort().map((value, rank) => [value, rank]))
      column = Int32Array.from(values, (value) => ranks.get(value) ?? 0)
      this.#values.set(key, column)
    }
    return column
  }
}

function statusOf(node: Node): number {
  if (node.state === 'down') return nodeStatusCodes.down
  if (node.availability === 'drain' || node.shutdownAtMs !== undefined) return nodeStatusCodes.drained
  if (node.availability === 'pause') return nodeStatusCodes.paused
  if (node.state === 'degraded') return nodeStatusCodes.degraded
  return node.state === 'unknown' ? nodeStatusCodes.unknown : nodeStatusCodes.open
}
