/**
 * The resource usage of tasks and the traffic metrics of proxies, as nodes report them to the leader, with functions to sum them.
 * None of this is written to the Raft log.
 */

/** A metric summed over the tasks for which it is known. */
export interface UsageSum {
  readonly total: number
  readonly tasks: number
}

/** What a task uses. A metric that cannot be measured is absent. */
export interface TaskMetrics {
  /** 1 is one core. */
  readonly cpus?: number
  readonly memoryBytes?: number
  /** The value of the gauge that `autoscale.metric` names. */
  readonly metric?: number
  /** Why the gauge has no value. The text names the gauge. */
  readonly metricFault?: string
}

/** What the proxies of one node have passed to a service or a task during the last two seconds. */
export interface TrafficSample {
  /** Counted on arrival, so also while they wait for a task. A TCP connection or a UDP session counts as one request. */
  readonly requestsPerSecond: number
  readonly errorsPerSecond: number
  /** Good responses, opened streams and accepted connections. */
  readonly servedPerSecond?: number | undefined
  /** TCP connections that are open now. Those of HTTP routes count as `inFlight`. */
  readonly connections: number
  /** HTTP requests without a complete response, WebSockets included. */
  readonly inFlight: number
  /** The durations of the requests that have ended, added up. */
  readonly latencySumMs: number
  /** A sparse histogram of those durations, as alternating bucket numbers and counts. See `bucketOf`. */
  readonly latencies: readonly number[]
}

/** The traffic through all proxies of a node. */
export interface NodeTraffic {
  /** By the id of a service or a task. */
  readonly byId: ReadonlyMap<string, TrafficSample>
  /** A proxy has stopped reporting. */
  readonly isBlind: boolean
}

export const noTraffic: TrafficSample = {
  requestsPerSecond: 0,
  errorsPerSecond: 0,
  connections: 0,
  inFlight: 0,
  latencySumMs: 0,
  latencies: [],
}

/** The sums for one service on one node. `cpus`, `memoryBytes` and `metric` cover the ready tasks. */
export interface UsageRow {
  readonly cpus?: UsageSum
  readonly memoryBytes?: UsageSum
  readonly metric?: UsageSum
  /** Why the gauge has no value, taken from one of the ready tasks that lack it. */
  readonly metricFault?: string
  /** The tasks that start, stop or fail their ready check. */
  readonly unready?: Pick<TaskMetrics, 'cpus' | 'memoryBytes'>
  /** Absent while this node's proxies see no traffic for the service. The tasks that receive it may run on any node. */
  readonly traffic?: TrafficSample
}

/** The sums for one service over all nodes whose metrics are fresh. */
export interface ServiceSums extends Omit<UsageRow, 'traffic'> {
  readonly traffic: TrafficSample
  /**
   * The number of nodes that are not down but have no fresh metrics: they are unresponsive, have just started, or run an earlier
   * release. While there are any, `traffic` is only a lower bound.
   */
  readonly unreportedNodes: number
  /** The time since the least recent of the summed nodes confirmed its metrics. A node without requests does so twice a minute. */
  readonly ageMs: number
}

/** By service id. */
export type UsageOf = (service: string) => ServiceSums

/** Each bucket ends at √2 times its start, so a percentile is off by less than a fifth. The last bucket starts at 12 minutes. */
export const bucketsMax = 48
const firstBoundMs = 0.0625

export function bucketOf(durationMs: number): number {
  return Math.min(bucketsMax - 1, Math.max(0, Math.floor(2 * Math.log2(durationMs / firstBoundMs))))
}

/** The duration that 95 % of the requests stayed below, as the geometric middle of its bucket. */
export function p95Of({ latencies }: Pick<TrafficSample, 'latencies'>): number | undefined {
  let left = 0.95 * countResponses(latencies)
  for (let at = 0; at < latencies.length; at += 2) {
    left -= latencies[at + 1] as number
    if (left <= 0) return firstBoundMs * 2 ** (((latencies[at] as number) + 0.5) / 2)
  }
  return undefined
}

export function meanLatencyOf({ latencySumMs, latencies }: TrafficSample): number | undefined {
  const responseCount = countResponses(latencies)
  return responseCount > 0 ? latencySumMs / responseCount : undefined
}

function countResponses(latencies: readonly number[]): number {
  return latencies.reduce((sum, count, at) => (at % 2 === 1 ? sum + count : sum), 0)
}

/** `a` plus `weight` times `b`. The buckets of the result ascend. */
export function addTraffic(a: TrafficSample, b: TrafficSample, weight = 1): TrafficSample {
  const counts: number[] = []
  for (const [{ latencies }, times] of [[a, 1] as const, [b, weight] as const])
    for (let at = 0; at < latencies.length; at += 2) {
      const bucket = latencies[at] as number
      counts[bucket] = (counts[bucket] ?? 0) + times * (latencies[at + 1] as number)
    }
  return {
    requestsPerSecond: a.requestsPerSecond + weight * b.requestsPerSecond,
    errorsPerSecond: a.errorsPerSecond + weight * b.errorsPerSecond,
    ...definedFields({ servedPerSecond: addKnown(a.servedPerSecond, b.servedPerSecond && weight * b.servedPerSecond) }),
    connections: a.connections + weight * b.connections,
    inFlight: a.inFlight + weight * b.inFlight,
    latencySumMs: a.latencySumMs + weight * b.latencySumMs,
    latencies: counts.flatMap((count, bucket) => (count > 0 ? [bucket, count] : [])),
  }
}

/** Adds two optional numbers. The result is undefined only if both are. */
export function addKnown(a: number | undefined, b: number | undefined): number | undefined {
  return a === undefined ? b : a + (b ?? 0)
}

export function addRows(a: UsageRow, b: UsageRow): UsageRow {
  const add = (x: UsageSum | undefined, y: UsageSum | undefined): UsageSum | undefined =>
    x && y ? { total: x.total + y.total, tasks: x.tasks + y.tasks } : (x ?? y)
  const unready = (a.unready ?? b.unready) && {
    cpus: addKnown(a.unready?.cpus, b.unready?.cpus),
    memoryBytes: addKnown(a.unready?.memoryBytes, b.unready?.memoryBytes),
  }
  return definedFields({
    cpus: add(a.cpus, b.cpus),
    memoryBytes: add(a.memoryBytes, b.memoryBytes),
    metric: add(a.metric, b.metric),
    metricFault: a.metricFault ?? b.metricFault,
    unready: unready && definedFields(unready),
    traffic: a.traffic && b.traffic ? addTraffic(a.traffic, b.traffic) : (a.traffic ?? b.traffic),
  })
}

/** The total over all tasks, ready or not. */
export function totalOf(row: UsageRow, metric: 'cpus' | 'memoryBytes'): number | undefined {
  return addKnown(row[metric]?.total, row.unready?.[metric])
}

/** Leaves out the fields that are undefined. */
export function definedFields<T extends object>(fields: T): { [Key in keyof T]?: Exclude<T[Key], undefined> } {
  const result: Record<string, unknown> = {}
  for (const key in fields) if (fields[key] !== undefined) result[key] = fields[key]
  return result as never
}
