/**
 * Measures how much of the heap the rest of the process leaves for this manager's tables. Only a reading right after a full
 * collection can lower that limit, so garbage does not count.
 */

import type { Clock } from '../../../base/clock.js'
import type { Heap } from '../../../base/heap.js'
import { appHeapRatio, dataHeapBytesMax, type ManagerMemory, warningRatio } from '../../../model/nodes/manager-memory.js'

/** A rise of the app's heap is a burst until two collections this far apart have seen it. */
const burstMs = 10_000
/** During a burst, the data may still grow by this part of the heap in each `burstMs`. */
const burstGrowthShare = 0.05
/** An idle process may not collect for hours. While a reading limits the cluster, it is renewed after this long. */
const renewMs = 60_000

interface Reading {
  readonly atMs: number
  readonly bytes: number
}

export class OwnMemory {
  readonly stop: () => void
  readonly #heap: Heap
  readonly #clock: Pick<Clock, 'now'>
  readonly #dataBytes: () => number
  /** The live heap besides the data, at each collection back to the first that is `burstMs` older than the last. */
  #readings: Reading[] = [{ atMs: Number.NEGATIVE_INFINITY, bytes: 0 }]
  /** The size of the data up to `burstMs` ago. */
  #earlierData: Reading
  #suggestedAtMs = Number.NEGATIVE_INFINITY

  /** @param isRestoring Half-built tables would count as the app's, so readings are ignored meanwhile. */
  constructor(heap: Heap, clock: Pick<Clock, 'now'>, dataBytes: () => number, isRestoring = (): boolean => false) {
    this.#heap = heap
    this.#clock = clock
    this.#dataBytes = dataBytes
    this.#earlierData = { atMs: clock.now(), bytes: dataBytes() }
    this.stop = heap.onCollected(() => isRestoring() || this.#collected())
  }

  read(): ManagerMemory {
    const { limitBytes, memoryLimitBytes } = this.#heap
    const nowMs = this.#clock.now()
    const dataBytes = this.#dataBytes()
    if (nowMs - this.#earlierData.atMs >= burstMs) this.#earlierData = { atMs: nowMs, bytes: dataBytes }
    const last = this.#readings.at(-1) as Reading
    const lastingBytes = Math.min(...this.#readings.map(({ bytes }) => bytes))
    const byLast = dataHeapBytesMax(limitBytes, last.bytes)
    const inBurst = Math.min(dataHeapBytesMax(limitBytes, lastingBytes), this.#earlierData.bytes + burstGrowthShare * limitBytes)
    const matters = last.bytes > appHeapRatio * limitBytes || (last.bytes > limitBytes / 4 && dataBytes > warningRatio * byLast)
    const isBurst = last.bytes - lastingBytes > burstGrowthShare * limitBytes
    if (matters && nowMs - Math.max(last.atMs, this.#suggestedAtMs) >= (isBurst ? burstMs : renewMs)) {
      this.#suggestedAtMs = nowMs
      this.#heap.suggestCollection()
    }
    return {
      heapLimitBytes: limitBytes,
      otherHeapBytes: lastingBytes,
      dataHeapBytesMax: Math.round(Math.max(byLast, inBurst)),
      memoryLimitBytes,
    }
  }

  #collected(): void {
    const atMs = this.#clock.now()
    const first = this.#readings.findLastIndex((each) => atMs - each.atMs >= burstMs)
    const bytes = Math.max(0, this.#heap.usedBytes() - this.#dataBytes())
    this.#readings = [...this.#readings.slice(Math.max(0, first)), { atMs, bytes }]
  }
}
