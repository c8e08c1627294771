/**
 * Decides from probes whether a tunnel drops large packets, and which size still passes. Each round sends a small packet and a
 * full-sized one. If only the small one is answered, the next rounds try all sizes between them. Pure.
 */

import { mtuRange } from '../../model/routed/network.js'

/** WireGuard pads packets to a multiple of this, so sizes between those tell nothing more. */
const paddingBytes = 16
const smallBytes = 96
/** With three full-sized packets in each later round, random loss is no explanation after this many. */
const roundsMin = 4

export class PacketSizes {
  readonly fullBytes: number
  /** The largest size that passes, while the full size does not. */
  limitBytes: number | undefined
  /** The largest size that was answered in each of the latest rounds, since a full-sized packet last was. */
  #failures: readonly number[] = []
  #largestOfRound = 0

  /** @param limitBytes The limit that is on record, as after a restart. */
  constructor(fullBytes: number, limitBytes?: number) {
    this.fullBytes = fullBytes
    this.limitBytes = limitBytes !== undefined && limitBytes < fullBytes ? limitBytes : undefined
  }

  recordAnswer(sizeBytes: number): void {
    this.#largestOfRound = Math.max(this.#largestOfRound, sizeBytes)
  }

  /** Ends a round, and returns the sizes to send in the next. A round without any answer changes nothing. */
  nextRound(): readonly number[] {
    const largest = this.#largestOfRound
    this.#largestOfRound = 0
    if (largest >= this.fullBytes) [this.#failures, this.limitBytes] = [[], undefined]
    else if (largest > 0) this.#failures = [...this.#failures, largest].slice(-roundsMin)
    if (this.#failures.length === roundsMin) this.limitBytes = Math.max(mtuRange.min, ...this.#failures)
    if (this.#failures.length === 0) return [smallBytes, this.fullBytes]
    const sizes = [smallBytes, this.fullBytes, this.fullBytes, this.fullBytes]
    for (let size = mtuRange.min; size < this.fullBytes; size += paddingBytes) sizes.push(size)
    return sizes
  }
}
