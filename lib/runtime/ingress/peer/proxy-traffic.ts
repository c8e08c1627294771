/**
 * Sums the latest traffic reports of this node's proxy processes, by service or task id. There may be several, because a replaced
 * proxy keeps reporting until its last connection ends. Pure.
 */
import { addTraffic, type NodeTraffic, noTraffic, type TrafficSample } from '../../../model/tasks/usage.js'

/**
 * A report is stale after this time. A proxy with traffic reports every second, but a shorter limit would drop the metrics of an
 * overloaded one.
 */
const staleAfterMs = 5_000

export class ProxyTraffic {
  /** Called after each report. */
  onReport: (() => void) | undefined
  /** By the proxy's process id. A proxy without traffic has no entry, and sends no reports. */
  readonly #reports = new Map<number, { readonly byId: ReadonlyMap<string, TrafficSample>; readonly atMs: number }>()
  readonly #isRunning: (pid: number) => boolean

  constructor(isRunning: (pid: number) => boolean) {
    this.#isRunning = isRunning
  }

  take(pid: number, byId: ReadonlyMap<string, TrafficSample>, nowMs: number): void {
    if (byId.size === 0) this.#reports.delete(pid)
    else this.#reports.set(pid, { byId, atMs: nowMs })
    this.onReport?.()
  }

  /** `isBlind` in the result means that a running proxy's report is stale, so the totals are incomplete. */
  read(nowMs: number): NodeTraffic {
    const byId = new Map<string, TrafficSample>()
    let isBlind = false
    for (const [pid, report] of this.#reports) {
      if (!this.#isRunning(pid)) this.#reports.delete(pid)
      else if (nowMs - report.atMs > staleAfterMs) isBlind = true
      else for (const [id, traffic] of report.byId) byId.set(id, addTraffic(byId.get(id) ?? noTraffic, traffic))
    }
    return { byId, isBlind }
  }
}
