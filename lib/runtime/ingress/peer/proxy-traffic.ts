/** The latest traffic reports of this node's proxies. A retired proxy reports too, until its last connection ends. Pure. */
import { addTraffic, type NodeTraffic, noTraffic, type TrafficSample } from '../../../model/tasks/usage.js'

/** A proxy with traffic reports every second. A shorter time would drop the metrics of an overloaded proxy. */
const silentMs = 5_000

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

  read(nowMs: number): NodeTraffic {
    const byId = new Map<string, TrafficSample>()
    let isBlind = false
    for (const [pid, report] of this.#reports) {
      if (!this.#isRunning(pid)) this.#reports.delete(pid)
      else if (nowMs - report.atMs > silentMs) isBlind = true
      else for (const [id, traffic] of report.byId) byId.set(id, addTraffic(byId.get(id) ?? noTraffic, traffic))
    }
    return { byId, isBlind }
  }
}
