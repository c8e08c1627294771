const slabBytes = 32 * 1024
/** A larger piece gets memory of its own, so that at most an eighth of a slab stays unused. */
const pieceBytesMax = slabBytes / 8

/**
 * A slab allocator for small, long-lived buffers that are freed in the order of their allocation, such as Raft log entries. In
 * Node's shared Buffer pool, each would keep several kilobytes of short-lived neighbours alive, and that growth causes full
 * garbage collections.
 */
export class Slab {
  #bytes = Buffer.alloc(0)
  #usedBytes = 0

  /** Returns uninitialised bytes. */
  take(sizeBytes: number): Buffer {
    if (sizeBytes > pieceBytesMax) return Buffer.allocUnsafeSlow(sizeBytes)
    if (this.#usedBytes + sizeBytes > this.#bytes.length) {
      this.#bytes = Buffer.allocUnsafeSlow(slabBytes)
      this.#usedBytes = 0
    }
    this.#usedBytes += sizeBytes
    return this.#bytes.subarray(this.#usedBytes - sizeBytes, this.#usedBytes)
  }
}
