/**
 * Stores the last hour of usage metrics in fixed-size ring buffers, one series for each service or node. A "step" is one
 * 10-second interval.
 */

import { sumBy } from '../../base/values/sum.js'
import { addKnown, definedFields } from '../../model/tasks/usage.js'
import type { UsagePoint } from '../../protocol/contract/insight/usage.js'

export type StepMetrics = Omit<UsagePoint, 'at'>
type MetricName = keyof StepMetrics

export const stepMs = 10_000
export const stepsRetained = 360

/** A ring buffer for each metric. Each takes 1,440 bytes, and is allocated with its first value. */
export class TimeSeries {
  /** The step whose values each slot holds. Steps count from 1970. */
  readonly #steps = new Uint32Array(stepsRetained)
  /** NaN stands for an absent value. */
  readonly #columns = new Map<MetricName, Float32Array>()

  set(step: number, metrics: StepMetrics): void {
    const slot = step % stepsRetained
    this.#steps[slot] = step
    for (const name of Object.keys(metrics) as MetricName[])
      if (!this.#columns.has(name)) this.#columns.set(name, new Float32Array(stepsRetained).fill(Number.NaN))
    for (const [name, column] of this.#columns) column[slot] = metrics[name] ?? Number.NaN
  }

  get(step: number): StepMetrics | undefined {
    const slot = step % stepsRetained
    if (this.#steps[slot] !== step) return undefined
    const metrics: { [Name in MetricName]?: number } = {}
    for (const [name, column] of this.#columns) if (!Number.isNaN(column[slot])) metrics[name] = column[slot] as number
    return metrics
  }
}

/** Series by id. At the limit, further ids get no series until others are dropped. */
export class SeriesTable {
  readonly #series = new Map<string, TimeSeries>()
  readonly #sizeMax: number

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax
  }

  set(id: string, step: number, metrics: StepMetrics): void {
    if (!this.#series.has(id) && this.#series.size < this.#sizeMax) this.#series.set(id, new TimeSeries())
    this.#series.get(id)?.set(step, metrics)
  }

  get(id: string): TimeSeries | undefined {
    return this.#series.get(id)
  }

  /** False if metrics of this id would be discarded. */
  takes(id: string): boolean {
    return this.#series.has(id) || this.#series.size < this.#sizeMax
  }

  keepOnly(exists: (id: string) => boolean): void {
    for (const id of this.#series.keys()) if (!exists(id)) this.#series.delete(id)
  }
}

/** The metrics of several services as one. The mean latency is weighted by requests. */
export function sumMetrics(all: readonly StepMetrics[]): StepMetrics {
  if (all.length === 1) return all[0] as StepMetrics
  const sum = (name: MetricName) => all.reduce<number | undefined>((total, each) => addKnown(total, each[name]), undefined)
  const timed = all.filter(({ latencyMs }) => latencyMs !== undefined)
  // A request may end in a later step than it arrived in, and must still count.
  const weightOf = ({ requestsPerSecond }: StepMetrics): number => requestsPerSecond || 1_000 / stepMs
  const weight = sumBy(timed, weightOf)
  return definedFields({
    cpus: sum('cpus'),
    memoryBytes: sum('memoryBytes'),
    requestsPerSecond: sum('requestsPerSecond'),
    errorsPerSecond: sum('errorsPerSecond'),
    ...(timed.length > 0 && {
      latencyMs: sumBy(timed, (each) => (each.latencyMs ?? 0) * weightOf(each)) / weight,
      latencyP95Ms: Math.max(...timed.map(({ latencyP95Ms = 0 }) => latencyP95Ms)),
    }),
  })
}
