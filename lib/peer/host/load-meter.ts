/** Samples and smooths the load of this host and process. Publishes it on significant changes, and periodically. */

import { isDeepStrictEqual } from 'node:util'
import type { Clock } from '../../base/clock.js'
import { leastFreeBytes } from '../../model/nodes/host-measures.js'
import { isLagging } from '../../model/nodes/overload.js'
import { isStalled } from '../../model/nodes/stalled-disk.js'
import { type LoadRow, loadPeriodMs, type OwnHealth } from '../../protocol/contract/peers/worker-rows.js'
import { type EventLoopLag, LagMeter } from './lag-meter.js'

/** Times of all CPUs since the host started, in any one unit. */
export interface CpuTimes {
  readonly busy: number
  readonly total: number
}

export interface LoadMeterDeps {
  readonly clock: Clock
  cpuTimes(): CpuTimes
  memoryFreeBytes(): number
  /** The unreserved resources and the number of tasks. */
  unreserved(): Pick<LoadRow, 'unreservedCpuNanos' | 'unreservedMemoryBytes' | 'tasks'>
  /** Called for every sample. A change in health is published with the next report. */
  health(lag?: EventLoopLag): OwnHealth
  publish(load: LoadRow): void
}

const sampleMs = 2_000
/** Weight of the newest sample. */
const smoothingWeight = 0.3
/** Noise thresholds: a fraction of total CPU or of free memory, and milliseconds of event loop lag. */
const thresholdFraction = 0.1
const lagDifferenceMs = 50
/** Minimum time between reports caused by load changes, so that a bursty host does not flood gossip. */
const pauseMs = 10_000

export class LoadMeter {
  readonly #deps: LoadMeterDeps
  readonly #lags: LagMeter
  #cancelTimer: (() => void) | undefined
  #previousCpuTimes: CpuTimes = { busy: 0, total: 0 }
  #cpu = 0
  #lagMs = 0
  #published: LoadRow | undefined
  #publishedMs = 0
  #dueMs = 0

  constructor(deps: LoadMeterDeps) {
    this.#deps = deps
    this.#lags = new LagMeter(deps.clock)
  }

  start(): void {
    const { clock, cpuTimes, health } = this.#deps
    this.#previousCpuTimes = cpuTimes()
    health() // starts the disk query, so that the first report includes its result
    this.#dueMs = clock.now() + sampleMs
    this.#cancelTimer ??= clock.every(sampleMs, () => this.#sample())
  }

  stop(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
  }

  #sample(): void {
    const { clock, cpuTimes, memoryFreeBytes, unreserved, health, publish } = this.#deps
    const nowMs = clock.now()
    const times = cpuTimes()
    const totalPassed = times.total - this.#previousCpuTimes.total
    if (totalPassed > 0) this.#cpu += smoothingWeight * ((times.busy - this.#previousCpuTimes.busy) / totalPassed - this.#cpu)
    this.#previousCpuTimes = times
    const lateMs = Math.max(0, nowMs - this.#dueMs)
    const lag = this.#lags.sample(lateMs)
    this.#lagMs += smoothingWeight * (lateMs - this.#lagMs)
    this.#dueMs = nowMs + sampleMs
    const load: LoadRow = {
      count: (this.#published?.count ?? 0) + 1,
      cpu: Math.round(this.#cpu * 1000) / 1000,
      lagMs: Math.round(this.#lagMs),
      sustainedLagMs: lag.sustainedMs,
      memoryFreeBytes: memoryFreeBytes(),
      ...unreserved(),
      ...health(lag),
      wallMs: Math.round(clock.wallMs()),
    }
    if (this.#published !== undefined && !isReportDue(this.#published, load, nowMs - this.#publishedMs)) return
    this.#published = load
    this.#publishedMs = nowMs
    publish(load)
  }
}

/**
 * A report is due after `loadPeriodMs`, and at once when reservations or health warnings change (`isReplaced`: skein's files were
 * replaced since the start). A change of load alone waits for `pauseMs`.
 */
function isReportDue(published: LoadRow, now: LoadRow, sinceMs: number): boolean {
  if (sinceMs >= loadPeriodMs || reservationsDiffer(published, now) || !isDeepStrictEqual(published.closedPorts, now.closedPorts))
    return true
  if (published.isReplaced !== now.isReplaced || published.certificateEndsMs !== now.certificateEndsMs) return true
  if (published.untrustedProxies?.length !== now.untrustedProxies?.length) return true
  if (isStalled(published) !== isStalled(now) || memoryDiffers(published, now)) return true
  return sinceMs >= pauseMs && differs(published, now)
}

/** The leader refuses writes by this report, so it must not wait. */
function memoryDiffers({ memory: a }: LoadRow, { memory: b }: LoadRow): boolean {
  if (a === undefined || b === undefined) return a !== b
  const changeBytes = Math.max(
    Math.abs(a.dataHeapBytesMax - b.dataHeapBytesMax),
    Math.abs(a.otherHeapBytes - b.otherHeapBytes) / 2,
  )
  return changeBytes > b.heapLimitBytes / 100
}

function reservationsDiffer(a: LoadRow, b: LoadRow): boolean {
  return (
    a.tasks !== b.tasks || a.unreservedCpuNanos !== b.unreservedCpuNanos || a.unreservedMemoryBytes !== b.unreservedMemoryBytes
  )
}

function differs(a: LoadRow, b: LoadRow): boolean {
  const moved = (was: number, is: number): boolean =>
    Math.abs(is - was) > thresholdFraction * Math.max(Math.abs(was), Math.abs(is))
  return (
    Math.abs(a.cpu - b.cpu) > thresholdFraction ||
    Math.abs(a.lagMs - b.lagMs) > lagDifferenceMs ||
    isLagging(a) !== isLagging(b) ||
    a.writeAgeMs !== b.writeAgeMs ||
    a.liveRestore !== b.liveRestore ||
    moved(leastFreeBytes(a) ?? 0, leastFreeBytes(b) ?? 0) ||
    moved(a.memoryFreeBytes, b.memoryFreeBytes)
  )
}
