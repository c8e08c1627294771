/**
 * Credit-based flow control for the streams of a tunnel, the multiplexed connection between two nodes' proxies. Only the receiver
 * knows a window's size: it grows the window by granting more credit than it has consumed, and shrinks it by granting less. So
 * this works with a sender of any skein release. Pure.
 */

/** The credit with which every stream starts. All releases must agree on it. */
export const initialWindowBytes = 256 * 1024
export const windowBytesMax = 4 * 1024 * 1024
/** How far all windows of a tunnel together may exceed their initial size. */
export const budgetBytes = 32 * 1024 * 1024

/** The round trip is the fastest of this many recent pings, because a ping may queue behind data. */
const pingSamples = 4
/** Allows for the event loops of both proxies. */
const processingMs = 4

/** What the streams of one tunnel share: the round-trip time and the memory budget. */
export class TunnelPath {
  freeBytes = budgetBytes
  #samplesMs: readonly number[] = []

  get roundTripMs(): number {
    return this.#samplesMs.length === 0 ? 0 : Math.min(...this.#samplesMs)
  }

  get needsSamples(): boolean {
    return this.#samplesMs.length < pingSamples
  }

  addRoundTrip(tookMs: number): void {
    this.#samplesMs = [...this.#samplesMs, tookMs].slice(-pingSamples)
  }
}

/** Limits the bytes of one stream that are in flight or unread. */
export class ReceiveWindow {
  readonly #path: TunnelPath
  readonly #bytesMax: number
  #bytes = initialWindowBytes
  #targetBytes = initialWindowBytes
  /** Bytes received since the last credit. */
  #owedBytes = 0
  /** The reader's rate is measured over one window of data at a time. */
  #sample: { readonly fromMs: number; bytes: number } | undefined

  constructor(path: TunnelPath, { canGrow }: { readonly canGrow: boolean }) {
    this.#path = path
    this.#bytesMax = canGrow ? windowBytesMax : initialWindowBytes
  }

  get isCreditDue(): boolean {
    return this.#owedBytes >= Math.max(initialWindowBytes / 2, this.#bytes / 8)
  }

  /** The frame that uses up the credit may exceed it. @throws {RangeError} if the sender had no credit left */
  receive(bytes: number): void {
    if (this.#owedBytes >= this.#bytes) throw new RangeError('a stream exceeded its window')
    this.#owedBytes += bytes
  }

  /** Returns the credit to send. Call it once the reader has consumed what was received. */
  takeCredit(nowMs: number): number {
    const consumed = this.#owedBytes
    this.#owedBytes = 0
    this.#measure(consumed, nowMs)
    // Credit cannot be revoked from a stream that stalls, so each stream leaves most of the remaining budget to later ones.
    const available = Math.max(0, Math.floor(this.#path.freeBytes / 4) - (this.#bytes - initialWindowBytes))
    const change = Math.max(-consumed, Math.min(this.#targetBytes - this.#bytes, available))
    this.#resizeBy(change)
    return consumed + change
  }

  /** Returns the window's growth to the budget. */
  close(): void {
    this.#resizeBy(initialWindowBytes - this.#bytes)
  }

  #resizeBy(bytes: number): void {
    this.#bytes += bytes
    this.#path.freeBytes -= bytes
  }

  /** Aims at what the reader consumes in 1.5 round trips. More would only queue ahead of the tunnel's other streams. */
  #measure(consumed: number, nowMs: number): void {
    const sample = this.#sample
    if (sample !== undefined) {
      sample.bytes += consumed
      if (sample.bytes < this.#bytes) return
      const needed = Math.floor((sample.bytes / (nowMs - sample.fromMs)) * (1.5 * this.#path.roundTripMs + processingMs))
      // Only a much lower rate shrinks the window, so that a garbage collection does not.
      const wanted = needed < this.#bytes / 4 ? Math.floor(this.#bytes / 2) : Math.max(needed, this.#bytes)
      this.#targetBytes = Math.max(initialWindowBytes, Math.min(wanted, 2 * this.#bytes, this.#bytesMax))
    }
    this.#sample = { fromMs: nowMs, bytes: 0 }
  }
}
