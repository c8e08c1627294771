/**
 * Records each finished HTTP request in the proxy: a line for its service's access log, Prometheus metrics, and a warning if the
 * proxy failed it. Log lines are sent in batches to the peer process, which stores them.
 */
import { qualifiedName } from '../../../../model/tenants/namespace.js'
import type { ProxyContext } from '../context.js'
import { accessRecord, quoted } from './access-line.js'
import type { RequestContext } from './request-context.js'

/** Records of the access logs, by service id. */
export type AccessRecords = ReadonlyMap<string, string>

interface Counts {
  readonly byStatus: Map<number, number>
  /** The latency histogram, with one non-cumulative count for each of `boundsSeconds`. */
  readonly buckets: number[]
  sumSeconds: number
}

const boundsSeconds = [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, Number.POSITIVE_INFINITY]
/** Records go to the peer in batches. A longer time delays `--follow`, and a crash of the proxy loses more lines. */
const batchMs = 100
/** One service's records that wait for the peer. Beyond this size the older half is dropped. */
const waitingCharsMax = 1024 * 1024
/** An outage must not flood the peer's log. The access log has every line. */
const warningsPerSecond = 20

export class RequestTrace {
  readonly #context: Pick<ProxyContext, 'catalog' | 'counters' | 'warn'>
  readonly #store: (records: AccessRecords) => Promise<void>
  readonly #counts = new Map<string, Counts>()
  #waiting = new Map<string, string>()
  #timer: NodeJS.Timeout | undefined
  #storing = Promise.resolve()
  #warned = { second: 0, count: 0 }

  /** @param store Sends records to the peer. Rejects while the peer is down. */
  constructor(context: Pick<ProxyContext, 'catalog' | 'counters' | 'warn'>, store: (records: AccessRecords) => Promise<void>) {
    this.#context = context
    this.#store = store
  }

  record(request: RequestContext): void {
    const { service, status, cause } = request
    if (service === undefined) return
    this.#count(service, request)
    this.#setBuffered(service, (this.#waiting.get(service) ?? '') + accessRecord(request, Date.now()))
    if (cause !== undefined && (status >= 500 || request.isBrokenOff)) this.#warn(service, request)
  }

  /** Resolves when the peer has the records so far, or has turned out to be down. In that case they stay buffered. */
  flush(): Promise<void> {
    this.#storing = this.#storing.then(async () => {
      const records = this.#waiting
      clearTimeout(this.#timer)
      this.#timer = undefined
      this.#waiting = new Map()
      try {
        if (records.size > 0) await this.#store(records)
      } catch {
        for (const [service, text] of records) this.#setBuffered(service, text + (this.#waiting.get(service) ?? ''))
      }
    })
    return this.#storing
  }

  /** The values of each metric, keyed by `SERVICE`, `SERVICE STATUS` or `SERVICE BOUND`. */
  metrics(): Readonly<Record<string, Readonly<Record<string, number>>>> {
    const [total, bucket, sum, count] = [[], [], [], []] as [Row[], Row[], Row[], Row[]]
    for (const [id, { byStatus, buckets, sumSeconds }] of this.#counts) {
      const name = this.#nameOf(id)
      if (name === undefined) {
        this.#counts.delete(id)
        continue
      }
      let below = 0
      for (const [status, requests] of byStatus) total.push([`${name} ${status}`, requests])
      for (const [index, bound] of boundsSeconds.entries()) {
        below += buckets[index] as number
        bucket.push([`${name} ${Number.isFinite(bound) ? bound : '+Inf'}`, below])
      }
      sum.push([name, sumSeconds])
      count.push([name, below])
    }
    if (total.length === 0) return {}
    return {
      skein_service_requests_total: Object.fromEntries(total),
      skein_service_request_seconds_bucket: Object.fromEntries(bucket),
      skein_service_request_seconds_sum: Object.fromEntries(sum),
      skein_service_request_seconds_count: Object.fromEntries(count),
    }
  }

  #count(service: string, { status, durationMs }: RequestContext): void {
    let counts = this.#counts.get(service)
    if (counts === undefined) {
      counts = { byStatus: new Map(), buckets: boundsSeconds.map(() => 0), sumSeconds: 0 }
      this.#counts.set(service, counts)
    }
    counts.byStatus.set(status, (counts.byStatus.get(status) ?? 0) + 1)
    // a WebSocket's lifetime is not a latency
    if (status === 101) return
    const seconds = durationMs / 1_000
    const index = boundsSeconds.findIndex((bound) => seconds <= bound)
    counts.buckets[index] = (counts.buckets[index] as number) + 1
    counts.sumSeconds += seconds
  }

  #setBuffered(service: string, text: string): void {
    const isFull = text.length > waitingCharsMax
    if (isFull) this.#context.counters.add('cut_access_logs')
    this.#waiting.set(service, isFull ? text.slice(text.indexOf('\n', text.length - waitingCharsMax / 2) + 1) : text)
    this.#timer ??= setTimeout(() => void this.flush(), batchMs).unref()
  }

  #warn(service: string, { id, task, status, cause = '', method, target, isBrokenOff }: RequestContext): void {
    const second = Math.floor(performance.now() / 1_000)
    if (this.#warned.second !== second) this.#warned = { second, count: 0 }
    if (++this.#warned.count > warningsPerSecond) return
    const subject = `request ${id}, ${method} ${quoted(target.host + target.path)}`
    const outcome = isBrokenOff ? 'broke off the response' : `answered ${status}`
    this.#context.warn(
      `service ${this.#nameOf(service) ?? service}, task ${task ?? 'none'}: the proxy ${outcome} to ${subject}: ${quoted(cause)}`,
    )
  }

  #nameOf(id: string): string | undefined {
    const service = this.#context.catalog.service(id)
    return service && qualifiedName(service, service.name)
  }
}

type Row = [key: string, value: number]
