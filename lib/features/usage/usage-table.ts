/**
 * Holds a manager's latest usage metrics, and integrates them over time, so that the history can store averages. A "row" is one
 * node's metrics for one service. A "meter" is a node's periodic heartbeat, which confirms that its rows are still current.
 */

import { addKnown, addTraffic, noTraffic, type TrafficSample, totalOf, type UsageRow } from '../../model/tasks/usage.js'
import type { MeterRow } from '../../protocol/contract/peers/usage-rows.js'

export interface FreshRow {
  readonly node: string
  readonly service: string
  readonly row: UsageRow
}

/** Metrics multiplied by the milliseconds for which they held. */
export interface UsageIntegral {
  cpus?: number | undefined
  traffic?: TrafficSample
}

export interface UsageIntegrals {
  readonly services: Map<string, UsageIntegral>
  readonly nodes: Map<string, UsageIntegral>
}

/** Receives each stretch of a node's traffic once. */
type TrafficListener = (service: string, traffic: TrafficSample, durationMs: number) => void

interface TrackedRow extends FreshRow {
  /** The integrals include the row up to this time. */
  countedMs: number
}

/** A node's rows are ignored once it has sent no heartbeat for two periods plus this time. */
const graceMs = 2_000

export class UsageTable {
  /** By service, then by node. */
  readonly #rows = new Map<string, Map<string, TrackedRow>>()
  readonly #meters = new Map<string, MeterRow & { readonly atMs: number }>()
  #integrals: UsageIntegrals = { services: new Map(), nodes: new Map() }
  readonly #counted: TrafficListener | undefined

  constructor(counted?: TrafficListener) {
    this.#counted = counted
  }

  /** @param row Undefined if it was deleted, or is hidden because its node is down. */
  setRow(node: string, service: string, row: UsageRow | undefined, nowMs: number): void {
    const byNode = this.#rows.get(service) ?? new Map<string, TrackedRow>()
    const was = byNode.get(node)
    if (was !== undefined) this.#integrate(was, nowMs)
    if (row === undefined) byNode.delete(node)
    else byNode.set(node, { node, service, row, countedMs: nowMs })
    if (byNode.size === 0) this.#rows.delete(service)
    else this.#rows.set(service, byNode)
  }

  setMeter(node: string, meter: MeterRow | undefined, nowMs: number): void {
    // Integrate up to the old expiry first, so that the time without heartbeats is not counted when the node returns.
    if (this.#meters.has(node) && (meter === undefined || !this.#isFresh(node, nowMs)))
      for (const byNode of this.#rows.values()) {
        const tracked = byNode.get(node)
        if (tracked !== undefined) this.#integrate(tracked, nowMs)
      }
    if (meter === undefined) this.#meters.delete(node)
    else this.#meters.set(node, { ...meter, atMs: nowMs })
  }

  /**
   * True if the node's rows are fresh and cover all its requests. A service without a row then has none there. `isBlind` means
   * that one of the node's proxies has stopped reporting.
   */
  isReported(node: string, nowMs: number): boolean {
    return this.#isFresh(node, nowMs) && this.#meters.get(node)?.isBlind !== true
  }

  ageMs(node: string, nowMs: number): number {
    return nowMs - (this.#meters.get(node)?.atMs ?? nowMs)
  }

  rowsOf(service: string, nowMs: number): readonly FreshRow[] {
    return [...(this.#rows.get(service)?.values() ?? [])].filter(({ node }) => this.#isFresh(node, nowMs))
  }

  rows(nowMs: number): readonly FreshRow[] {
    return [...this.#rows.keys()].flatMap((service) => this.rowsOf(service, nowMs))
  }

  /** A service's traffic since the integrals were last taken. */
  trafficSoFar(service: string, nowMs: number): TrafficSample {
    for (const tracked of this.#rows.get(service)?.values() ?? []) this.#integrate(tracked, nowMs)
    return this.#integrals.services.get(service)?.traffic ?? noTraffic
  }

  /** The integrals since the previous call. */
  takeIntegrals(nowMs: number): UsageIntegrals {
    for (const byNode of this.#rows.values()) for (const tracked of byNode.values()) this.#integrate(tracked, nowMs)
    const integrals = this.#integrals
    this.#integrals = { services: new Map(), nodes: new Map() }
    return integrals
  }

  #isFresh(node: string, nowMs: number): boolean {
    return nowMs <= this.#freshUntilMs(node)
  }

  #freshUntilMs(node: string): number {
    const meter = this.#meters.get(node)
    if (meter === undefined) return Number.NEGATIVE_INFINITY
    return meter.atMs + 2 * (meter.periodMs ?? Number.POSITIVE_INFINITY) + graceMs
  }

  #integrate(tracked: TrackedRow, nowMs: number): void {
    const { node, service, row } = tracked
    const durationMs = Math.min(nowMs, this.#freshUntilMs(node)) - tracked.countedMs
    tracked.countedMs = nowMs
    if (durationMs <= 0) return
    if (row.traffic !== undefined) this.#counted?.(service, row.traffic, durationMs)
    const cpus = totalOf(row, 'cpus')
    for (const [integrals, id] of [[this.#integrals.services, service] as const, [this.#integrals.nodes, node] as const]) {
      const integral = integrals.get(id) ?? {}
      integrals.set(id, integral)
      integral.cpus = addKnown(integral.cpus, cpus && cpus * durationMs)
      if (row.traffic !== undefined) integral.traffic = addTraffic(integral.traffic ?? noTraffic, row.traffic, durationMs)
    }
  }
}
