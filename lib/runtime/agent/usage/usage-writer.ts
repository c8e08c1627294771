/**
 * Limits the gossip traffic of this node's usage metrics. Each service has a row, which is rewritten at once only if it has
 * changed noticeably. A separate "meter" row is rewritten periodically, to confirm to the managers that the rows are still
 * current. `isBlind` means that a proxy has stopped reporting. Pure.
 */

import { meanLatencyOf, type UsageRow } from '../../../model/tasks/usage.js'
import type { MeterRow } from '../../../protocol/contract/peers/usage-rows.js'

export interface UsageTables {
  readonly rows: { set(service: string, row: UsageRow): void; delete(service: string): void }
  readonly meters: { set(key: '', row: MeterRow): void }
}

/** A metric that changes by less than this fraction is not sent at once. It is half of the autoscaler's tolerance. */
const relativeChangeMin = 0.05
/** Smaller metrics are compared as if they had this size, so that one clock tick of an idle process is no change. */
const floors = { cpus: 0.15, memoryBytes: 32 * 1024 * 1024, latencyMs: 5, open: 10 }
/** About 15 KB. A node with more changes sends the largest first, and the others in the next seconds. */
export const rowsAtOnceMax = 100
/**
 * The confirmation intervals with and without requests. Managers drop a node's metrics after two missed intervals. The requests
 * of a failed node move to other nodes, and must not be counted twice for long.
 */
const periodsMs = { busy: 2_000, quiet: 30_000 }
/** Timers are not exact, and a confirmation must not slip to the next round. */
const earlyMs = 500

export class UsageWriter {
  readonly #tables: UsageTables
  readonly #written = new Map<string, UsageRow>()
  #meter: MeterRow | undefined
  #confirmedMs = 0
  /** When the small differences were last sent too. */
  #exactMs = Number.NEGATIVE_INFINITY

  constructor(tables: UsageTables) {
    this.#tables = tables
  }

  write(rows: ReadonlyMap<string, UsageRow>, isBlind: boolean, nowMs: number): void {
    const isExact = nowMs - this.#exactMs >= periodsMs.quiet - earlyMs
    if (isExact) this.#exactMs = nowMs
    for (const service of this.#written.keys()) {
      if (rows.has(service)) continue
      this.#written.delete(service)
      this.#tables.rows.delete(service)
    }
    const moved = [...rows]
      .map(([service, row]) => ({ service, row, move: relativeChangeOf(this.#written.get(service), row) }))
      .filter(({ move }) => move > (isExact ? 0 : relativeChangeMin))
      .sort((a, b) => b.move - a.move)
    for (const { service, row } of moved.slice(0, rowsAtOnceMax)) {
      this.#written.set(service, row)
      this.#tables.rows.set(service, row)
    }
    this.#confirm(isBlind, nowMs)
  }

  #confirm(isBlind: boolean, nowMs: number): void {
    const isBusy = [...this.#written.values()].some(({ traffic }) => traffic !== undefined && traffic.requestsPerSecond > 0)
    const periodMs = isBusy ? periodsMs.busy : this.#written.size > 0 ? periodsMs.quiet : undefined
    const was = this.#meter
    const isSame = was !== undefined && was.periodMs === periodMs && (was.isBlind ?? false) === isBlind
    if (isSame && nowMs - this.#confirmedMs < (periodMs ?? Number.POSITIVE_INFINITY) - earlyMs) return
    this.#meter = { count: (was?.count ?? 0) + 1, ...(periodMs && { periodMs }), ...(isBlind && { isBlind }) }
    this.#confirmedMs = nowMs
    this.#tables.meters.set('', this.#meter)
  }
}

/** The largest relative change of any metric. A change of what is known, or of the number of tasks, exceeds every other. */
function relativeChangeOf(a: UsageRow | undefined, b: UsageRow): number {
  const highestPriority = 3
  if (a === undefined || shapeOf(a) !== shapeOf(b)) return highestPriority
  const of = (metric: (row: UsageRow) => number | undefined, floor = Number.MIN_VALUE): number => {
    const [x = 0, y = 0] = [metric(a), metric(b)]
    return Math.abs(x - y) / Math.max(Math.abs(x), Math.abs(y), floor)
  }
  return Math.max(
    of((row) => row.cpus?.total, floors.cpus),
    of((row) => row.memoryBytes?.total, floors.memoryBytes),
    of((row) => row.unready?.cpus, floors.cpus),
    of((row) => row.unready?.memoryBytes, floors.memoryBytes),
    of((row) => row.metric?.total),
    of((row) => row.traffic?.requestsPerSecond),
    of((row) => row.traffic?.errorsPerSecond),
    of((row) => row.traffic?.servedPerSecond),
    of((row) => row.traffic?.connections, floors.open),
    of((row) => row.traffic?.inFlight, floors.open),
    of((row) => row.traffic && meanLatencyOf(row.traffic), floors.latencyMs),
  )
}

function shapeOf({ cpus, memoryBytes, metric, metricFault, unready, traffic }: UsageRow): string {
  return [cpus?.tasks, memoryBytes?.tasks, metric?.tasks, metricFault, Object.keys(unready ?? {}).length, !traffic].join()
}
