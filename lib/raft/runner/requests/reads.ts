import type { ReadState } from '../../core/index.js'

/** A read expires once both have passed. A stalled process counts no ticks, so it does not take its stall for a lost quorum. */
export interface ReadDeadline {
  readonly atMs: number
  readonly atTick: number
  /** The read also expires once it has waited this many ticks for its index to be applied. */
  readonly applyTicks?: number
}

interface Waiter {
  /** The round that confirms this read; 0 until it joins one. */
  round: number
  /** Index to be applied; known once confirmed. */
  index: number | undefined
  ticksWithIndex: number
  readonly deadline: ReadDeadline
  settle(error?: unknown): void
}

/**
 * Pending linearizable reads. Each waits for a quorum to confirm the leader, then for the read index to be applied (thesis §6.4).
 * Reads that arrive during a round share the next round.
 */
export class PendingReads {
  /** Distinguishes our rounds from rounds started before a restart. */
  readonly #prefix: Uint8Array
  #waiting: Waiter[] = []
  #round = 0
  #roundOpen = false
  #ticksOpen = 0

  /** @param prefix Eight bytes, drawn when the peer starts */
  constructor(prefix: Uint8Array) {
    this.#prefix = prefix
  }

  get size(): number {
    return this.#waiting.length
  }

  /** @param index The read index, if already known. */
  wait(deadline: ReadDeadline, signal: AbortSignal | undefined, aborted: () => unknown, index?: number): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    const waiter: Waiter = {
      round: 0,
      index,
      ticksWithIndex: 0,
      deadline,
      settle: (error) => {
        signal?.removeEventListener('abort', leave)
        if (error === undefined) resolve()
        else reject(error)
      },
    }
    const leave = () => {
      this.#waiting = this.#waiting.filter((one) => one !== waiter)
      waiter.settle(aborted())
    }
    signal?.addEventListener('abort', leave, { once: true })
    this.#waiting.push(waiter)
    return promise
  }

  /** The `readIndex` context of a new round; undefined if no round is due. */
  nextRound(): Uint8Array | undefined {
    if (this.#roundOpen || !this.#waiting.some(({ round, index }) => round === 0 && index === undefined)) return undefined
    return this.#open()
  }

  /** Counts a tick. Returns the context for a retry once the round has gone unanswered for `timeoutTicks`. */
  tick(timeoutTicks: number): Uint8Array | undefined {
    if (!this.#roundOpen || ++this.#ticksOpen < timeoutTicks) return undefined
    return this.retry()
  }

  /** Opens a new round for the unconfirmed reads, because the previous request may never be answered. */
  retry(): Uint8Array | undefined {
    if (this.#waiting.some(({ index }) => index === undefined)) return this.#open()
    this.#roundOpen = false
    return undefined
  }

  confirmed({ index, requestCtx }: ReadState): void {
    const round = this.#roundOf(requestCtx)
    if (round === undefined) return
    for (const waiter of this.#waiting) {
      if (waiter.round > 0 && waiter.round <= round && waiter.index === undefined) waiter.index = index
    }
    if (round === this.#round) this.#roundOpen = false
  }

  applied(appliedIndex: number): void {
    if (this.#waiting.length === 0) return
    const isDone = ({ index }: Waiter) => index !== undefined && index <= appliedIndex
    const done = this.#waiting.filter(isDone)
    if (done.length === 0) return
    this.#waiting = this.#waiting.filter((waiter) => !isDone(waiter))
    for (const waiter of done) waiter.settle()
  }

  /** Call once for each tick. */
  expire(nowMs: number, tick: number, error: () => unknown): void {
    for (const waiter of this.#waiting) if (waiter.index !== undefined) waiter.ticksWithIndex++
    const isExpired = ({ deadline, ticksWithIndex }: Waiter): boolean =>
      (deadline.atMs <= nowMs && deadline.atTick <= tick) || ticksWithIndex === deadline.applyTicks
    this.#fail(this.#waiting.filter(isExpired), error)
  }

  failAll(error: () => unknown): void {
    this.#fail(this.#waiting, error)
  }

  #fail(waiters: readonly Waiter[], error: () => unknown): void {
    if (waiters.length === 0) return
    const gone = new Set(waiters)
    this.#waiting = this.#waiting.filter((waiter) => !gone.has(waiter))
    for (const waiter of gone) waiter.settle(error())
  }

  #open(): Uint8Array {
    this.#round++
    this.#roundOpen = true
    this.#ticksOpen = 0
    // Reads from an earlier round keep their number, so that a response to either round confirms them.
    for (const waiter of this.#waiting) if (waiter.round === 0) waiter.round = this.#round
    const context = Buffer.alloc(16)
    context.set(this.#prefix)
    context.writeDoubleBE(this.#round, 8)
    return context
  }

  #roundOf(context: Uint8Array): number | undefined {
    const bytes = Buffer.from(context.buffer, context.byteOffset, context.byteLength)
    if (bytes.length !== 16 || !bytes.subarray(0, 8).equals(this.#prefix)) return undefined
    const round = bytes.readDoubleBE(8)
    return round <= this.#round ? round : undefined
  }
}
