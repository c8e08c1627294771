/**
 * The scheduler's filters. For a group (the identical pending tasks of one service version), they decide how many tasks each node
 * can take, or why it can take none. A node is identified by its row in the `NodeTable`.
 */

import { driverBlocker } from '../model/nodes/driver-status.js'
import { claimsOfTask, type PortClaim } from '../model/traffic/port.js'
import type { RoutedPlacement } from '../protocol/store/resources/routed/queries.js'
import type { VolumeOwner } from '../protocol/store/resources/volume/queries.js'
import { breaksAffinity, type ResolvedAffinityRule } from './affinity.js'
import type { TaskGroup } from './groups.js'
import { type NodeTable, nodeStatusCodes, type OccupiedPort } from './node-table.js'

/** Codes for why a node takes no more tasks of a group. `none` means that the node has capacity. */
export const rejectionCode = {
  none: nodeStatusCodes.open,
  down: nodeStatusCodes.down,
  unknown: nodeStatusCodes.unknown,
  drained: nodeStatusCodes.drained,
  paused: nodeStatusCodes.paused,
  degraded: nodeStatusCodes.degraded,
  driver: 6,
  constraint: 7,
  cpu: 8,
  memory: 9,
  maxPerNode: 10,
  release: 11,
  port: 13,
  runtime: 14,
  volume: 15,
  affinity: 20,
  generic: 21,
} as const

export interface ResourceShortage {
  readonly kind: string
  readonly need: number | 'all'
  readonly free: number
  /** The number of tasks for which `free` suffices. */
  readonly tasks: number
}

/** The filters of one group. Masks are computed once, so checking a node takes constant time. */
export class NodeFilters {
  readonly #table: NodeTable
  readonly #group: TaskGroup
  /** The fixed host ports that each task needs. */
  readonly #ports: readonly PortClaim[]
  /** By row, 1 if the node has the task's driver. */
  readonly #drivers: Uint8Array
  /** By row, 0 if the node meets all constraints, or else 1 + the index of the first that it does not. */
  readonly #constraints: Uint8Array
  /** By row, 1 if the node's skein version supports the task. */
  readonly #releases: Uint8Array
  readonly #rules: readonly ResolvedAffinityRule[]
  /** Set if the task is on a routed network, whose addresses work across nodes through WireGuard. */
  readonly #routed: RoutedPlacement | undefined
  /** The countable resources, such as GPUs, that each task reserves. */
  readonly #generic: readonly (readonly [kind: string, need: number | 'all'])[]

  constructor(table: NodeTable, group: TaskGroup) {
    this.#table = table
    this.#group = group
    this.#ports = claimsOfTask(group.spec.task)
    this.#drivers = table.driverMask(group.spec.task.driver)
    this.#constraints = table.constraintMask(group.spec.placement.constraints)
    this.#releases = table.levelMask(group.spec.task)
    this.#rules = table.rulesFor(group.spec)
    this.#routed = table.routedPlacement(group.spec.task)
    this.#generic = Object.entries(group.spec.task.reserve.generic ?? {})
  }

  /** Sets `table.headroom` to the number of tasks that each node can take, at most the group's size. Returns the sum. */
  fillHeadroom(): number {
    const { status: statuses, freeCpuNanos, freeMemoryBytes, ofService, headroom } = this.#table
    const { reserve } = this.#group.spec.task
    const { maxPerNode } = this.#group.spec.placement
    const size = this.#group.tasks.length
    let sum = 0
    for (let row = 0; row < headroom.length; row++) {
      headroom[row] = 0
      if (statuses[row] !== nodeStatusCodes.open || this.#drivers[row] === 0 || this.#constraints[row] !== 0) continue
      if (this.#releases[row] === 0) continue
      if (this.runtimeBlocker(row) !== undefined) continue
      if (this.volumeElsewhere(row) !== undefined) continue
      if (this.#rules.length > 0 && this.brokenRule(row) !== undefined) continue
      let most = size
      if (this.#generic.length > 0) most = Math.min(most, this.scarcest(row).tasks)
      if (reserve.cpuNanos > 0) most = Math.min(most, Math.floor(freeCpuNanos[row]! / reserve.cpuNanos))
      if (reserve.memoryBytes > 0) most = Math.min(most, Math.floor(freeMemoryBytes[row]! / reserve.memoryBytes))
      if (maxPerNode > 0) most = Math.min(most, maxPerNode - ofService[row]!)
      if (this.#ports.length > 0) most = Math.min(most, this.occupiedPort(row) === undefined ? 1 : 0)
      if (most <= 0) continue
      headroom[row] = most
      sum += most
    }
    return sum
  }

  /** Why a node takes no further task of the group. */
  rejectionOf(row: number): number {
    const table = this.#table
    const { reserve } = this.#group.spec.task
    const { maxPerNode } = this.#group.spec.placement
    if (this.volumeElsewhere(row) !== undefined) return rejectionCode.volume
    if (table.status[row] !== nodeStatusCodes.open) return table.status[row]!
    if (this.#drivers[row] === 0) return rejectionCode.driver
    if (this.#constraints[row] !== 0) return rejectionCode.constraint
    if (this.#releases[row] === 0) return rejectionCode.release
    if (this.runtimeBlocker(row) !== undefined) return rejectionCode.runtime
    if (this.brokenRule(row) !== undefined) return rejectionCode.affinity
    if (this.#generic.length > 0 && this.scarcest(row).tasks === 0) return rejectionCode.generic
    if (reserve.cpuNanos > table.freeCpuNanos[row]!) return rejectionCode.cpu
    if (reserve.memoryBytes > table.freeMemoryBytes[row]!) return rejectionCode.memory
    if (maxPerNode > 0 && table.ofService[row]! >= maxPerNode) return rejectionCode.maxPerNode
    if (this.occupiedPort(row) !== undefined) return rejectionCode.port
    return rejectionCode.none
  }

  /** The first rule of affinity that keeps the group off the node. */
  brokenRule(row: number): ResolvedAffinityRule | undefined {
    return this.#rules.find((rule) => breaksAffinity(rule, this.#table.nodes[row]!.id))
  }

  /** Of the generic resources that the group reserves, the one that suffices for the fewest tasks on the node. */
  scarcest(row: number): ResourceShortage {
    const all = this.#generic.map(([kind, need]): ResourceShortage => {
      const { amount, free } = this.#table.generic(row, kind, need)
      return { kind, need, free, tasks: Math.floor(free / amount) }
    })
    return all.reduce((a, b) => (b.tasks < a.tasks ? b : a))
  }

  /** A port that the group needs and that a task on the node already has. */
  occupiedPort(row: number): OccupiedPort | undefined {
    return this.#table.occupiedPort(row, this.#ports)
  }

  /** Why the node's driver or routed networks take no task of the group, if there is a reason. */
  runtimeBlocker(row: number): string | undefined {
    const node = this.#table.nodes[row]!
    return driverBlocker(node, this.#group.spec.task) ?? this.#routed?.blocker(node)
  }

  /** A volume of the group that is on another node. */
  volumeElsewhere(row: number): VolumeOwner | undefined {
    return this.#group.owners?.find(({ node }) => node !== this.#table.nodes[row]?.id)
  }

  /** Text of the first constraint a node does not meet. */
  unmetConstraint(row: number): string {
    return this.#group.spec.placement.constraints[this.#constraints[row]! - 1] ?? ''
  }
}
