import { addTraffic, bucketOf, bucketsMax, noTraffic, type TrafficSample } from '../../model/tasks/usage.js'
import { classifyOutcome, type RequestOutcome } from './request-outcome.js'

interface Counts {
  requests: number
  errors: number
  served: number
  latencySumMs: number
  /** A histogram of the latencies. */
  readonly buckets: Uint32Array
}

/** A connection or a request that is open now. */
export interface OpenTraffic {
  readonly service: string
  readonly kind: 'connections' | 'inFlight'
}

/**
 * Requests that clients abandon after at least `waitedMs` count as errors, once there are more than `excused` without a success
 * in between.
 */
const abandonLimits = { waitedMs: 900, excused: 3, idsMax: 10_000 }

/**
 * Counts one proxy's requests, errors and latencies, for usage metrics and autoscaling. An id is that of a service or of a task.
 */
export class TrafficCounter {
  #counts = new Map<string, Counts>()
  #sinceMs: number
  readonly #abandonedCounts = new Map<string, number>()
  /** The counts that the previous report took. */
  #before: { readonly counts: ReadonlyMap<string, Counts>; readonly sinceMs: number }

  constructor(nowMs: number) {
    this.#sinceMs = nowMs
    this.#before = { counts: new Map(), sinceMs: nowMs }
  }

  arrived(id: string, requests = 1): void {
    this.#of(id).requests += requests
  }

  /** Counts successes whose end comes late, or is not seen here. */
  served(id: string, requests = 1): void {
    this.#of(id).served += requests
    this.#abandonedCounts.delete(id)
  }

  /** Counts a connection that no task has accepted. */
  failed(id: string): void {
    this.#of(id).errors++
  }

  /** Counts the end of an HTTP request. */
  ended(id: string, outcome: RequestOutcome): void {
    const [counts, result] = [this.#of(id), classifyOutcome(outcome)]
    const { status, durationMs = 0 } = outcome
    if (result === 'failed') counts.errors++
    if (result === 'served' && !outcome.isCounted) this.served(id)
    if (result === 'abandoned' && durationMs >= abandonLimits.waitedMs) this.#countAbandoned(id)
    if (result === 'abandoned' || status === 101) return // the life of a WebSocket is no latency
    const bucket = bucketOf(durationMs)
    counts.buckets[bucket] = (counts.buckets[bucket] as number) + 1
    counts.latencySumMs += durationMs
  }

  /**
   * The traffic since the report before the last, which is two seconds. A longer window would delay the autoscaler. A shorter one
   * would make the rate of a small service jump.
   */
  report(nowMs: number, open: Iterable<OpenTraffic>): ReadonlyMap<string, TrafficSample> {
    const seconds = Math.max(1, nowMs - this.#before.sinceMs) / 1_000
    const report = new Map<string, TrafficSample>()
    for (const [id, { requests, errors, served, latencySumMs, buckets }] of [...this.#before.counts, ...this.#counts]) {
      // The histogram is sent as a flat list of pairs: the index of a bucket, and its count.
      const latencies = [...buckets].flatMap((count, bucket) => (count > 0 ? [bucket, count] : []))
      const rates = {
        requestsPerSecond: requests / seconds,
        errorsPerSecond: errors / seconds,
        servedPerSecond: served / seconds,
      }
      report.set(id, addTraffic(report.get(id) ?? noTraffic, { ...noTraffic, ...rates, latencySumMs, latencies }))
    }
    const opened = new Map<string, Record<OpenTraffic['kind'], number>>()
    for (const { service, kind } of open) {
      const counts = opened.get(service) ?? { connections: 0, inFlight: 0 }
      opened.set(service, counts)
      counts[kind]++
    }
    for (const [service, counts] of opened) report.set(service, { ...(report.get(service) ?? noTraffic), ...counts })
    this.#before = { counts: this.#counts, sinceMs: this.#sinceMs }
    this.#counts = new Map()
    this.#sinceMs = nowMs
    return report
  }

  /** Counts an abandoned request. A task that hangs causes no other error if its clients have short timeouts. */
  #countAbandoned(id: string): void {
    const count = (this.#abandonedCounts.get(id) ?? 0) + 1
    if (this.#abandonedCounts.size >= abandonLimits.idsMax) this.#abandonedCounts.clear()
    this.#abandonedCounts.set(id, count)
    if (count > abandonLimits.excused) this.failed(id)
  }

  #of(id: string): Counts {
    let counts = this.#counts.get(id)
    if (counts === undefined) {
      counts = { requests: 0, errors: 0, served: 0, latencySumMs: 0, buckets: new Uint32Array(bucketsMax) }
      this.#counts.set(id, counts)
    }
    return counts
  }
}
