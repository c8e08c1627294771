/**
 * Reserves node capacity while a deploy renames a service. Between the old service's stop and the new one's start, no task holds
 * that capacity, so the scheduler withholds it from all other services. The reservation is the `room` of a per-stack record in
 * the store (its fence): the amounts on each node, the services that may use them, and an expiry time. Pure.
 */

import type { ResolvedServiceSpec } from '../model/spec/service.js'
import type { ReservedAmounts } from '../model/stacks/release.js'
import { qualifiedName } from '../model/tenants/namespace.js'
import { withTasks } from '../protocol/store/resources/release/handover-capacity.js'
import type { StoreView } from '../protocol/store/view.js'
import type { NodeTable } from './node-table.js'
import type { PlacementStep } from './step.js'

/** The reserved capacity that no task uses yet, by node. */
type UnusedByNode = Map<string, ReservedAmounts>

export class HandoverReservations {
  /** When the earliest reservation expires. */
  readonly endsAtMs: number | undefined
  /** By the qualified names of the services that may use it. */
  readonly #reservations = new Map<string, UnusedByNode>()
  readonly #view: StoreView
  readonly #table: NodeTable

  /** Subtracts the reserved capacity from the table's free capacity. */
  constructor(view: StoreView, table: NodeTable, nowMs: number) {
    this.#view = view
    this.#table = table
    for (const fence of view.stackFences()) {
      const { room } = fence
      if (room === undefined || room.untilMs <= nowMs) continue
      const unused = new Map(Object.entries(room.nodes))
      for (const name of room.services) this.#reservations.set(qualifiedName(fence, name), unused)
      // Deduct what those services' tasks already use. `holding` counts one version's unfinished tasks on the node.
      for (const node of unused.keys())
        for (const { service, specVersion, holding } of view.sharesOfNode(node)) {
          const spec = view.spec(service, specVersion)
          if (spec !== undefined && this.#reservationOf(spec) === unused) this.#use(unused, node, spec, holding)
        }
      this.#withhold(unused, 1)
      this.endsAtMs = Math.min(this.endsAtMs ?? room.untilMs, room.untilMs)
    }
  }

  /** Runs `place` with the capacity that is reserved for this spec's service made available. */
  lend(spec: ResolvedServiceSpec, place: () => PlacementStep): PlacementStep {
    const unused = this.#reservations.size === 0 ? undefined : this.#reservationOf(spec)
    if (unused === undefined) return place()
    this.#withhold(unused, -1)
    const step = place()
    for (const op of step.ops) if (op.op === 'tasks.assign') for (const node of op.nodes) this.#use(unused, node, spec, 1)
    this.#withhold(unused, 1)
    return step
  }

  #reservationOf({ task, name }: ResolvedServiceSpec): UnusedByNode | undefined {
    return this.#reservations.get(qualifiedName(task, name))
  }

  /** Deducts the reservations of `count` tasks from what is unused on the node. */
  #use(unused: UnusedByNode, node: string, spec: ResolvedServiceSpec, count: number): void {
    const amounts = unused.get(node)
    if (amounts !== undefined) unused.set(node, withTasks(this.#view, amounts, node, spec, -count))
  }

  /** A `sign` of 1 takes the amounts out of the table's free capacity, and -1 puts them back. */
  #withhold(unused: UnusedByNode, sign: 1 | -1): void {
    for (const [node, amounts] of unused) this.#table.withhold(node, amounts, sign)
  }
}
