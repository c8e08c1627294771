/**
 * The formats and validation of usage metrics: the records (rows) in which each node gossips its usage per service, and the
 * details that a manager fetches on demand.
 */

import {
  array,
  badMessage,
  boolean,
  natural,
  number,
  object,
  optional,
  type Reader,
  string,
  transform,
} from '../../../base/wire/decode.js'
import { bucketsMax, type TaskMetrics, type TrafficSample, type UsageRow } from '../../../model/tasks/usage.js'

/** Has a `UsageRow` under the id of each service with metrics on the node. A row is rewritten only when its metrics change. */
export const usageTable = 'usage'
/** Has one `MeterRow` for each node, with the key ''. */
export const meterTable = 'meter'

/**
 * A heartbeat that confirms that all usage rows of the node are still current. Gossip delivers a node's rows in the order in
 * which they were written.
 */
export interface MeterRow {
  readonly count: number
  /** The next confirmation follows within this time. Absent while the node has no usage rows. */
  readonly periodMs?: number
  /** A proxy of the node has stopped reporting, so its requests are unknown. */
  readonly isBlind?: boolean
}

/** A manager's view of a table, with the rows of all nodes. */
export interface ObservedRows<T> {
  get(owner: string, key: string): T | undefined
  rows(): Iterable<{ readonly owner: string; readonly key: string }>
  /** Returns an unsubscribe function. */
  observe(changed: (row: { readonly owner: string; readonly key: string }) => void): () => void
}

export type UsageRequest =
  /** To any node. */
  | { readonly type: 'tasks'; readonly services: readonly string[] }
  /** To a manager: the last hour's history of `node`, or else of the sum of `services`. */
  | {
      readonly type: 'hour'
      readonly services: readonly string[]
      readonly node?: string | undefined
      /** Adds the removed services that match. `owner` is a namespace's id, or `default`. */
      readonly removed?: { readonly owner?: string | undefined; readonly stack?: string | undefined } | undefined
    }

export type UsageCaller = (node: string, request: UsageRequest, deadlineMs: number) => Promise<unknown>

/** A task has metrics from its own node, and traffic from every node that passes it requests. */
export interface TaskUsageRow extends TaskMetrics {
  readonly id: string
  readonly traffic?: TrafficSample
}

export const faultLengthMax = 300
/** Sums over all nodes and over an hour stay finite, also as 32-bit numbers. */
export const metricValueMax = 1e30

const signed = transform(number, (value, path) => {
  if (Math.abs(value) <= metricValueMax) return value
  throw badMessage(path, `at most ${metricValueMax}`, value)
})
const amount = transform(signed, (value) => Math.max(0, value))
const fault = transform(string, (text) => text.slice(0, faultLengthMax))
const sum = object({ total: amount, tasks: natural })
const latencies = transform(array(natural, { lengthMax: 2 * bucketsMax }), (pairs, path) => {
  if (pairs.length % 2 === 0 && pairs.every((each, at) => at % 2 === 1 || each < bucketsMax)) return pairs
  throw badMessage(path, 'buckets and counts in turn', pairs)
})
const traffic = object({
  requestsPerSecond: amount,
  errorsPerSecond: amount,
  servedPerSecond: optional(amount),
  connections: natural,
  inFlight: natural,
  latencySumMs: amount,
  latencies,
})
const resources = { cpus: optional(amount), memoryBytes: optional(amount) }

export const readUsageRow: Reader<UsageRow> = object({
  cpus: optional(sum),
  memoryBytes: optional(sum),
  metric: optional(object({ total: signed, tasks: natural })),
  metricFault: optional(fault),
  unready: optional(object(resources)),
  traffic: optional(traffic),
})

export const readMeterRow: Reader<MeterRow> = object({ count: natural, periodMs: optional(natural), isBlind: optional(boolean) })

export const readTaskUsageRows: Reader<readonly TaskUsageRow[]> = array(
  object({ id: string, ...resources, metric: optional(signed), metricFault: optional(fault), traffic: optional(traffic) }),
)
