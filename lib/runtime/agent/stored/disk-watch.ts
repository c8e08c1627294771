/**
 * Detects that this node's disk has stalled, from the age of the oldest unfinished write. An average of finished writes could
 * not, because a hung write never finishes.
 */

import type { Clock } from '../../../base/clock.js'
import { stalledAfterMs } from '../../../model/nodes/host-measures.js'

const tickMs = 2_000
/** An idle node writes nothing, so a test write is made this often. */
const probeEveryTicks = 5

/** Identifies the write in progress, for example by its start time. Undefined while there is none. */
export type CurrentWrite = () => unknown

export class DiskWatch {
  readonly #writers = new Map<CurrentWrite, { readonly write: unknown; readonly ageMs: number }>()
  readonly #listeners = new Set<(isStalled: boolean) => void>()
  #writeAgeMs = 0

  /** The age of the oldest unfinished write. It is counted in ticks, so a paused process does not blame its disk. */
  get writeAgeMs(): number {
    return this.#writeAgeMs
  }

  get isStalled(): boolean {
    return this.#writeAgeMs >= stalledAfterMs
  }

  /** Follows the oldest unfinished write of a writer. */
  follow(currentWrite: CurrentWrite): void {
    this.#writers.set(currentWrite, { write: undefined, ageMs: 0 })
  }

  onChange(listener: (isStalled: boolean) => void): void {
    this.#listeners.add(listener)
  }

  /** Returns a function that stops the watch. @param probe Makes a test write. Never rejects. */
  start(clock: Clock, probe: () => Promise<void>): () => void {
    let probing: Promise<void> | undefined
    let ticks = 0
    this.follow(() => probing)
    return clock.every(tickMs, () => {
      // A write that is waiting already tests the disk.
      if (++ticks % probeEveryTicks === 0 && this.#writeAgeMs === 0)
        probing ??= probe().then(() => {
          probing = undefined
        })
      this.#measure()
    })
  }

  #measure(): void {
    const wasStalled = this.isStalled
    this.#writeAgeMs = 0
    for (const [currentWrite, last] of this.#writers) {
      const write = currentWrite()
      const ageMs = write !== undefined && write === last.write ? last.ageMs + tickMs : 0
      this.#writers.set(currentWrite, { write, ageMs })
      this.#writeAgeMs = Math.max(this.#writeAgeMs, ageMs)
    }
    if (this.isStalled !== wasStalled) for (const listener of this.#listeners) listener(this.isStalled)
  }
}
