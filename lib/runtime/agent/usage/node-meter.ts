/**
 * Collects one node's usage metrics for the autoscaler. Every two seconds it measures the node's tasks, adds the traffic that its
 * proxies have counted, and publishes the sums per service through gossip. `isBlind` means that a proxy has stopped reporting.
 */
import type { Clock } from '../../../base/clock.js'
import { settlesWithin } from '../../../base/pause.js'
import { parseTaskId } from '../../../model/tasks/task.js'
import type { NodeTraffic } from '../../../model/tasks/usage.js'
import type { TaskUsageRow } from '../../../protocol/contract/peers/usage-rows.js'
import { TaskMeter, type TaskMeterDeps } from './task-meter.js'
import { type UsageTables, UsageWriter } from './usage-writer.js'

export interface NodeMeterDeps extends TaskMeterDeps, UsageTables {
  readonly clock: Clock
  traffic(): NodeTraffic
}

/** The cost of measuring is inversely proportional to this time, and the autoscaler's delay grows with it. */
const roundMs = 2_000
/** Readings that take longer are published with the next round. */
const readingMs = 250

export class NodeMeter {
  readonly #deps: NodeMeterDeps
  readonly #tasks: TaskMeter
  readonly #writer: UsageWriter
  #cancel: (() => void) | undefined

  constructor(deps: NodeMeterDeps) {
    this.#deps = deps
    this.#tasks = new TaskMeter(deps)
    this.#writer = new UsageWriter(deps)
  }

  start(): void {
    this.#cancel = this.#deps.clock.every(roundMs, () => void this.#round())
  }

  stop(): void {
    this.#cancel?.()
    this.#cancel = undefined
  }

  /** Call when a proxy has reported, so that a change of the load does not wait for a round. */
  publish(): void {
    if (this.#cancel === undefined) return
    const rows = this.#tasks.rows()
    const { byId, isBlind } = this.#deps.traffic()
    // Traffic is counted by service id and by task id. Only the services' counts are published.
    for (const [id, traffic] of byId) if (parseTaskId(id) === undefined) rows.set(id, { ...rows.get(id), traffic })
    this.#writer.write(rows, isBlind, this.#deps.clock.now())
  }

  /** The metrics of the services' tasks on this node, and the traffic that this node passes to their tasks anywhere. */
  tasks(services: readonly string[]): readonly TaskUsageRow[] {
    const wanted = new Set(services)
    const rows = new Map(this.#tasks.tasks(wanted).map((row) => [row.id, row]))
    for (const [id, traffic] of this.#deps.traffic().byId)
      if (wanted.has(parseTaskId(id)?.service ?? '')) rows.set(id, { ...rows.get(id), id, traffic })
    return [...rows.values()]
  }

  async #round(): Promise<void> {
    await settlesWithin(this.#tasks.measure(), this.#deps.clock, readingMs)
    this.publish()
  }
}
