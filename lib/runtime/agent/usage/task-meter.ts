/**
 * Measures the CPU, memory and custom autoscaling gauge of each task on this node, keeps the latest values, and sums them per
 * service. A unit is the driver's handle for a task.
 */
import type { Clock } from '../../../base/clock.js'
import { warnOfFailure } from '../../../base/user-code.js'
import { isUnready } from '../../../model/spec/health.js'
import { addRows, definedFields, type TaskMetrics, type UsageRow } from '../../../model/tasks/usage.js'
import type { GaugeSource } from '../../../model/traffic/catalog.js'
import type { TaskUsageRow } from '../../../protocol/contract/peers/usage-rows.js'
import type { Unit } from '../../drivers/driver.js'
import type { TaskRunner } from '../task-runner.js'
import { withOwnPorts } from '../task-traffic.js'
import { readGauge } from './read-gauge.js'

export type MeteredTask = Pick<TaskRunner, 'task' | 'unit' | 'report' | 'isStopping'>

export interface TaskMeterDeps {
  readonly clock: Pick<Clock, 'now'>
  runners(): Iterable<MeteredTask>
  gaugeOf(service: string): GaugeSource | undefined
}

interface Entry {
  hasFailed?: true
  readonly service: string
  isReady: boolean
  resources: Pick<TaskMetrics, 'cpus' | 'memoryBytes'>
  gauge: Pick<TaskMetrics, 'metric' | 'metricFault'>
  /** The last reading of the CPU time. */
  cpu?: { readonly seconds: number; readonly atMs: number } | undefined
  /** Set while the driver is being asked. */
  requestedAtMs?: number | undefined
  isReadingGauge?: boolean
}

/** Metrics are dropped if the driver takes longer to renew them. An engine that is asked for each container may take a minute. */
const driverMs = 120_000

export class TaskMeter {
  readonly #deps: TaskMeterDeps
  #entries = new Map<string, Entry>()

  constructor(deps: TaskMeterDeps) {
    this.#deps = deps
  }

  /** Begins a reading of each task that has none under way. Never rejects. */
  async measure(): Promise<void> {
    const entries = new Map<string, Entry>()
    const readings: Promise<void>[] = []
    for (const runner of this.#deps.runners()) {
      const { report, unit } = runner
      if (unit === undefined || (report.state !== 'starting' && report.state !== 'running')) continue
      const entry = this.#entries.get(report.id) ?? { service: runner.task.service, isReady: false, resources: {}, gauge: {} }
      entries.set(report.id, entry)
      entry.isReady = report.state === 'running' && !isUnready(report) && !runner.isStopping
      if (unit.usage !== undefined) readings.push(this.#readResources(entry, unit))
      const source = entry.isReady ? this.#deps.gaugeOf(entry.service) : undefined
      if (source === undefined) entry.gauge = {}
      else if (!entry.isReadingGauge) readings.push(readInto(entry, source, runner, unit))
    }
    this.#entries = entries
    await Promise.all(readings)
  }

  tasks(services: ReadonlySet<string>): readonly TaskUsageRow[] {
    return [...this.#entries].flatMap(([id, { service, resources, gauge }]) =>
      services.has(service) ? { id, ...resources, ...gauge } : [],
    )
  }

  /** By service. A service of which nothing is known has no row. */
  rows(): Map<string, UsageRow> {
    const rows = new Map<string, UsageRow>()
    const sumOf = (total: number | undefined) => (total === undefined ? undefined : { total, tasks: 1 })
    for (const { service, isReady, resources, gauge } of this.#entries.values()) {
      const { cpus, memoryBytes } = resources
      const { metric, metricFault } = gauge
      if ((cpus ?? memoryBytes ?? metric ?? metricFault) === undefined) continue
      const row = isReady
        ? definedFields({ cpus: sumOf(cpus), memoryBytes: sumOf(memoryBytes), metric: sumOf(metric), metricFault })
        : { unready: resources }
      const others = rows.get(service)
      rows.set(service, others === undefined ? row : addRows(others, row))
    }
    return rows
  }

  async #readResources(entry: Entry, unit: Unit): Promise<void> {
    const { clock } = this.#deps
    if (entry.requestedAtMs !== undefined) {
      if (clock.now() - entry.requestedAtMs > driverMs) entry.resources = {}
      return
    }
    entry.requestedAtMs = clock.now()
    try {
      const usage = await unit.usage?.()
      const before = entry.cpu
      const seconds = amountOf(usage?.cpuSeconds)
      const atMs = clock.now()
      entry.cpu = seconds === undefined ? undefined : { seconds, atMs }
      // CPU time decreases when a process exits whose parent is outside the task. The rate is then negative, and counts as
      // unknown.
      const cpus = before && seconds !== undefined ? (seconds - before.seconds) / ((atMs - before.atMs) / 1_000) : undefined
      entry.resources = definedFields({ cpus: amountOf(cpus), memoryBytes: amountOf(usage?.memoryBytes) })
    } catch (error) {
      if (!unit.isSelfSupervised && !entry.hasFailed) warnOfFailure('unit.usage', error)
      entry.hasFailed = true
      entry.resources = {} // the task has just ended, or its engine is away
    }
    entry.requestedAtMs = undefined
  }
}

async function readInto(entry: Entry, source: GaugeSource, { task }: MeteredTask, unit: Unit): Promise<void> {
  entry.isReadingGauge = true
  entry.gauge = await readGauge(source, { unit, spec: withOwnPorts(task.spec, task.ownPorts) })
  entry.isReadingGauge = false
}

/** Validates a number, because a custom driver may return anything. */
function amountOf(value: unknown): number | undefined {
  return typeof value === 'number' && value >= 0 && value <= Number.MAX_SAFE_INTEGER ? value : undefined
}
