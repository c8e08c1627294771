/**
 * Collects the usage metrics of all nodes, and keeps their last hour in 10-second "steps". It runs on every manager, so that a
 * new leader has the history at once. A "row" is one node's metrics for one service, and a "meter" is the heartbeat that confirms
 * that a node's rows are current.
 */
import type { Clock } from '../../base/clock.js'
import type { LastRequests } from '../../control/manager/problem-context.js'
import type { Node } from '../../model/nodes/node.js'
import { stackLabel } from '../../model/stacks/stack-label.js'
import {
  addKnown,
  addRows,
  addTraffic,
  definedFields,
  noTraffic,
  totalOf,
  type UsageOf,
  type UsageRow,
} from '../../model/tasks/usage.js'
import type { NodeLoad } from '../../protocol/contract/nodes.js'
import type { MeterRow, ObservedRows, UsageCaller, UsageRequest } from '../../protocol/contract/peers/usage-rows.js'
import type { StoreView } from '../../protocol/store/view.js'
import { SeriesTable, type StepMetrics, stepMs, stepsRetained, sumMetrics, TimeSeries } from './hour.js'
import { withTraffic } from './last-requests.js'
import { hostUsageOf, isProxied, ownerOf, roundStats, trafficMetricsOf } from './metrics.js'
import { type FreshRow, type UsageIntegral, UsageTable } from './usage-table.js'

export interface UsageSources {
  readonly rows: ObservedRows<UsageRow>
  readonly meters: ObservedRows<MeterRow>
  readonly call: UsageCaller
  /** The timer that closes each step of the history. It need not be exact. */
  readonly chores: Pick<Clock, 'every'>
}

export interface UsageWatchDeps {
  readonly clock: Clock
  view(): StoreView
  load(node: string): NodeLoad | undefined
  /** Without them, no node reports. */
  readonly usage?: UsageSources | undefined
}

/** The metrics of a step that this manager has seen, with the step's number. */
export type HourEntry = readonly [step: number, metrics: StepMetrics]

/** What the history still needs to know about a service after its removal. */
interface Measured {
  readonly owner: string
  readonly stack: string | undefined
  readonly lastStep: number
}

/** A series takes 3 to 13 KB, so the hour takes at most 76 MB. */
const seriesMax = { services: 5_000, nodes: 2_000 }
const checkIntervalMs = 2_000
/** How long the list of unreported nodes is cached, because planners ask for it once for each service. */
const unreportedCacheMs = 100
const zeroTraffic: StepMetrics = { requestsPerSecond: 0, errorsPerSecond: 0 }

export class UsageWatch {
  readonly #deps: UsageWatchDeps
  readonly #last = new Map<string, LastRequests>()
  readonly #table = new UsageTable((service, traffic, durationMs) =>
    this.#last.set(service, withTraffic(this.#last.get(service), traffic, durationMs / 1_000, this.#deps.clock.wallMs())),
  )
  readonly #services = new SeriesTable(seriesMax.services)
  /** Has the same keys as `#services`. */
  readonly #measured = new Map<string, Measured>()
  readonly #nodes = new SeriesTable(seriesMax.nodes)
  /**
   * Every step that this manager has recorded. The value is `zeroTraffic` if all nodes reported, in which case a missing row
   * means no requests.
   */
  readonly #seen = new TimeSeries()
  readonly #listeners = new Set<(service: string) => void>()
  #currentStep = { step: 0, sinceMs: 0 }
  #unreported: { readonly atMs: number; readonly nodes: readonly Node[] } | undefined
  #unsubscribes: (() => void)[] = []

  constructor(deps: UsageWatchDeps) {
    this.#deps = deps
  }

  start(): void {
    const { clock, usage } = this.#deps
    if (usage === undefined) return
    const sawMeter = ({ owner }: { readonly owner: string }): void =>
      this.#table.setMeter(owner, usage.meters.get(owner, ''), clock.now())
    const sawRow = ({ owner, key }: { readonly owner: string; readonly key: string }): void => {
      this.#table.setRow(owner, key, usage.rows.get(owner, key), clock.now())
      for (const listener of this.#listeners) listener(key)
    }
    for (const row of usage.meters.rows()) sawMeter(row)
    for (const row of usage.rows.rows()) sawRow(row)
    this.#currentStep = { step: this.#step(), sinceMs: clock.now() }
    this.#unsubscribes = [
      usage.meters.observe(sawMeter),
      usage.rows.observe(sawRow),
      usage.chores.every(checkIntervalMs, () => this.#check()),
    ]
  }

  stop(): void {
    for (const undo of this.#unsubscribes.splice(0)) undo()
  }

  /** For planners and controllers. The cost follows the number of nodes that have metrics of the service. */
  readonly of: UsageOf = (service) => {
    const nowMs = this.#deps.clock.now()
    const rows = this.#table.rowsOf(service, nowMs)
    return {
      traffic: noTraffic,
      ...rows.map(({ row }) => row).reduce(addRows, {}),
      unreportedNodes: this.unreported().length,
      ageMs: rows.reduce((oldest, { node }) => Math.max(oldest, this.#table.ageMs(node, nowMs)), 0),
    }
  }

  /** A service's requests and errors in the last complete step and since, so within the last 10 to 20 s. */
  lately(service: string): { readonly requests: number; readonly errors: number } {
    const last = this.#services.get(service)?.get(this.#currentStep.step - 1)
    const since = this.#table.trafficSoFar(service, this.#deps.clock.now())
    const count = (rate: 'requestsPerSecond' | 'errorsPerSecond'): number => ((last?.[rate] ?? 0) * stepMs + since[rate]) / 1_000
    return { requests: count('requestsPerSecond'), errors: count('errorsPerSecond') }
  }

  lastRequests(service: string): LastRequests | undefined {
    return this.#last.get(service)
  }

  /** Calls the listener with a service's id when a node has sent new metrics for it. Returns an unsubscribe function. */
  onChange(listener: (service: string) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  rows(): readonly FreshRow[] {
    return this.#table.rows(this.#deps.clock.now())
  }

  isReported(node: string): boolean {
    return this.#table.isReported(node, this.#deps.clock.now())
  }

  /** The nodes that are not down and have no fresh metrics. */
  unreported(): readonly Node[] {
    const { clock, view } = this.#deps
    const atMs = clock.now()
    if (this.#unreported === undefined || atMs - this.#unreported.atMs >= unreportedCacheMs) {
      const nodes = [...view().nodes()].filter(({ id, state }) => state !== 'down' && !this.#table.isReported(id, atMs))
      this.#unreported = { atMs, nodes }
    }
    return this.#unreported.nodes
  }

  /** Resolves with undefined if the node does not respond. */
  async call<T>(node: string, request: UsageRequest, deadlineMs: number, read: (response: unknown) => T): Promise<T | undefined> {
    try {
      return read(await this.#deps.usage?.call(node, request, deadlineMs))
    } catch {
      return undefined // callers name such a node, or do without it
    }
  }

  /** The numbers of the last hour's complete steps, oldest first. */
  steps(): readonly number[] {
    // The step that has just ended is recorded at the next check, and must not pass for a gap until then.
    const end = this.#step() === this.#currentStep.step + 1 ? this.#currentStep.step : this.#step()
    return Array.from({ length: stepsRetained }, (_, index) => end - stepsRetained + index)
  }

  /**
   * The last hour of a node, or of the sum of some services. With `removed`, the sum includes the removed services of that
   * namespace (`owner`) and stack.
   */
  hour({ services, node, removed }: Extract<UsageRequest, { type: 'hour' }>): readonly HourEntry[] {
    const view = this.#deps.view()
    const parts = services
      .flatMap((id) => view.service(id) ?? [])
      .map((service) => ({
        series: this.#services.get(service.id),
        // From this time on, a step without a sample means zero requests, provided that all nodes reported.
        quietFromMs: isProxied(view, service) && this.#services.takes(service.id) ? service.createdAtMs : undefined,
      }))
    for (const [id, { owner, stack }] of removed === undefined ? [] : this.#measured)
      if (view.service(id) === undefined && owner === (removed?.owner ?? owner) && stack === (removed?.stack ?? stack))
        parts.push({ series: this.#services.get(id), quietFromMs: undefined })
    return this.steps().flatMap((step): HourEntry[] => {
      const seen = this.#seen.get(step)
      if (seen === undefined) return []
      const all = parts.map(({ series, quietFromMs = Number.POSITIVE_INFINITY }) => ({
        ...((step + 1) * stepMs > quietFromMs && seen),
        ...series?.get(step),
      }))
      const metrics = node === undefined ? sumMetrics(all) : (this.#nodes.get(node)?.get(step) ?? {})
      // If this manager lacked the metrics of some nodes, another manager may have had them.
      return isEmpty(metrics) && isEmpty(seen) ? [] : [[step, roundStats(metrics)]]
    })
  }

  #step(): number {
    return Math.floor(this.#deps.clock.wallMs() / stepMs)
  }

  #check(): void {
    const { step, sinceMs } = this.#currentStep
    if (this.#step() === step) return
    const nowMs = this.#deps.clock.now()
    this.#currentStep = { step: this.#step(), sinceMs: nowMs }
    // A manager that was stalled has received nothing meanwhile, and leaves a gap.
    if (nowMs > sinceMs && nowMs - sinceMs < 2 * stepMs) this.#record(step, nowMs - sinceMs, nowMs)
    else this.#table.takeIntegrals(nowMs)
  }

  /** A removed service keeps its series for an hour, unless one of `newCount` new services needs its place. */
  #forgetRemoved(view: StoreView, step: number, newCount: number): void {
    for (const [id, { lastStep }] of this.#measured) {
      const isDue = lastStep <= step - stepsRetained || this.#measured.size + newCount > seriesMax.services
      if (isDue && view.service(id) === undefined) this.#measured.delete(id)
    }
    this.#services.keepOnly((id) => this.#measured.has(id))
  }

  /** CPU use and requests are averages over the step. Memory is the value at its end. */
  #record(step: number, spanMs: number, nowMs: number): void {
    const view = this.#deps.view()
    const { services, nodes } = this.#table.takeIntegrals(nowMs)
    const memory = { services: new Map<string, number | undefined>(), nodes: new Map<string, number | undefined>() }
    for (const { node, service, row } of this.#table.rows(nowMs)) {
      memory.services.set(service, addKnown(memory.services.get(service), totalOf(row, 'memoryBytes')))
      memory.nodes.set(node, addKnown(memory.nodes.get(node), totalOf(row, 'memoryBytes')))
    }
    const metricsOf = ({ cpus, traffic }: UsageIntegral = {}, memoryBytes: number | undefined): StepMetrics => ({
      ...definedFields({ cpus: cpus && cpus / spanMs, memoryBytes }),
      ...trafficMetricsOf(traffic && addTraffic(noTraffic, traffic, 1 / spanMs)),
    })
    this.#seen.set(step, this.unreported().length === 0 ? zeroTraffic : {})
    this.#forgetRemoved(view, step, [...services.keys()].filter((id) => view.service(id) && !this.#measured.has(id)).length)
    for (const id of this.#last.keys()) if (view.service(id) === undefined) this.#last.delete(id)
    this.#nodes.keepOnly((id) => view.node(id) !== undefined)
    for (const [id, integral] of services) {
      const service = view.service(id)
      const info = service
        ? { owner: ownerOf(view, service.namespace), stack: service.spec.labels?.[stackLabel] }
        : this.#measured.get(id)
      if (info === undefined || !this.#services.takes(id)) continue
      this.#measured.set(id, { ...info, lastStep: step })
      this.#services.set(id, step, metricsOf(integral, memory.services.get(id)))
    }
    for (const node of view.nodes()) {
      if (node.state === 'down' && !nodes.has(node.id)) continue
      this.#nodes.set(node.id, step, {
        ...(this.#table.isReported(node.id, nowMs) && zeroTraffic),
        ...metricsOf(nodes.get(node.id), memory.nodes.get(node.id)),
        ...hostUsageOf(node, this.#deps.load(node.id)),
      })
    }
  }
}

function isEmpty(metrics: StepMetrics): boolean {
  return Object.keys(metrics).length === 0
}
