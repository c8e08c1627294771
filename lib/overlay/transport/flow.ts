/** Credit-based flow control for the streams of RPC calls between peers. */

/**
 * The flow-control window: bytes of a stream in flight or unread. A sender may start an item while any credit is left, so a slow
 * reader buffers at most the window plus one item.
 */
export const windowBytes = 256 * 1024

/** The window of a bulk stream. It fills a line of 300 Mbit/s at a round trip of 50 ms; each stream may hold this much memory. */
const bulkWindowBytes = 2 * 1024 * 1024

type Taken = { readonly done: false; readonly value: unknown } | { readonly done: true }

/** The reading end of a stream. Buffers items and grants credit as they are consumed. */
export class StreamReader {
  readonly #grant: (bytes: number) => void
  readonly #items: { readonly value: unknown; readonly sizeBytes: number }[] = []
  #windowBytes = windowBytes
  #ungrantedBytes = 0
  #takenBytes = 0
  /** Set once the stream has ended, with the error if it failed. */
  #end: { readonly error?: unknown } | undefined
  #waiting: PromiseWithResolvers<Taken> | undefined

  constructor(grant: (bytes: number) => void) {
    this.#grant = grant
  }

  /** Grants the rest of a bulk stream's window. Every sender begins with the usual window. */
  widen(): void {
    this.#windowBytes = bulkWindowBytes
    this.#grant(bulkWindowBytes - windowBytes)
  }

  /** Returns false if the sender had no credit left, which is a protocol violation. */
  push(value: unknown, sizeBytes: number): boolean {
    if (this.#ungrantedBytes >= this.#windowBytes) return false
    if (this.#end !== undefined) return true // the item was in flight when we cancelled
    this.#ungrantedBytes += sizeBytes
    if (this.#waiting === undefined) this.#items.push({ value, sizeBytes })
    else {
      const { resolve } = this.#waiting
      this.#waiting = undefined
      this.#took(sizeBytes)
      resolve({ done: false, value })
    }
    return true
  }

  /** Ends the stream. The reader gets the buffered items, then the error if there is one. */
  end(error?: unknown): void {
    if (this.#end !== undefined) return
    this.#end = error === undefined ? {} : { error }
    this.#wakeAtEnd()
  }

  /** Aborts the stream. Buffered items are dropped and the reader gets the error. */
  fail(error: unknown): void {
    if (this.#end !== undefined && this.#items.length === 0) return
    this.#items.length = 0
    this.#end = { error }
    this.#wakeAtEnd()
  }

  /** The next item; one reader at a time. Rejects with what `fail` or `end` was given. */
  take(): Promise<Taken> {
    const item = this.#items.shift()
    if (item !== undefined) {
      this.#took(item.sizeBytes)
      return Promise.resolve({ done: false, value: item.value })
    }
    this.#waiting = Promise.withResolvers<Taken>()
    const { promise } = this.#waiting
    this.#wakeAtEnd()
    return promise
  }

  /** A waiting reader implies an empty buffer, so the end can be delivered at once. */
  #wakeAtEnd(): void {
    if (this.#end === undefined || this.#waiting === undefined) return
    if ('error' in this.#end) this.#waiting.reject(this.#end.error)
    else this.#waiting.resolve({ done: true })
    this.#waiting = undefined
  }

  /** Credit is returned once half a window has been consumed, not after every item. */
  #took(sizeBytes: number): void {
    this.#takenBytes += sizeBytes
    if (this.#takenBytes < windowBytes / 2 || this.#end !== undefined) return
    this.#ungrantedBytes -= this.#takenBytes
    this.#grant(this.#takenBytes)
    this.#takenBytes = 0
  }
}

/** The writing end of a stream. Tracks the credit that the reader has granted. */
export class StreamWriter {
  #creditBytes = windowBytes
  #waiting: PromiseWithResolvers<void> | undefined

  spend(sizeBytes: number): void {
    this.#creditBytes -= sizeBytes
  }

  grant(bytes: number): void {
    this.#creditBytes += bytes
    if (this.#creditBytes > 0) this.release()
  }

  /** Resolves when an item may be sent, or after `release`; one writer at a time. */
  ready(): Promise<void> {
    if (this.#creditBytes > 0) return Promise.resolve()
    this.#waiting ??= Promise.withResolvers<void>()
    return this.#waiting.promise
  }

  /** Wakes the waiting writer, which then checks whether its call has ended. */
  release(): void {
    this.#waiting?.resolve()
    this.#waiting = undefined
  }
}
