/**
 * Makes the request and error counts of the pairwise tests' simulated HTTP clients (visitors) available to every manager. In a
 * real cluster, each proxy counts its requests and publishes the counts by gossip, in a table with one row for each node (the
 * owner) and service (the key). Here, one fake owner publishes all the rows.
 */

import type { UsageSources } from '../../../../lib/features/usage/usage-watch.js'
import type { TrafficSample } from '../../../../lib/model/tasks/usage.js'
import { TrafficCounter } from '../../../../lib/runtime/discovery/index.js'

const owner = 'visitors'

export class SimulatedUsage implements Omit<UsageSources, 'chores'> {
  readonly #counter = new TrafficCounter(0)
  readonly #observers = new Set<(row: { owner: string; key: string }) => void>()
  #report: ReadonlyMap<string, TrafficSample> = new Map()

  /** Requests to other nodes are stubbed out. */
  readonly call = async () => undefined
  /** A stub of the gossip table that lists the nodes that report usage. */
  readonly meters = { get: () => ({ count: 1 }), rows: () => [{ owner, key: '' }], observe: () => () => undefined }
  readonly rows: UsageSources['rows'] = {
    get: (_, service) => {
      const traffic = this.#report.get(service)
      return traffic && { traffic }
    },
    rows: () => [],
    observe: (observer) => {
      this.#observers.add(observer)
      return () => this.#observers.delete(observer)
    },
  }

  count(service: string, status: number): void {
    this.#counter.arrived(service)
    this.#counter.ended(service, { status })
  }

  /** Call once a second. */
  report(nowMs: number): void {
    const before = this.#report
    this.#report = this.#counter.report(nowMs, [])
    for (const key of new Set([...before.keys(), ...this.#report.keys()]))
      for (const observer of this.#observers) observer({ owner, key })
  }
}
