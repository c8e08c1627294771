/**
 * A congestion window for large transfers. A socket buffers megabytes, and on a slow line heartbeats would wait behind them. The
 * receiver therefore acknowledges marks in the stream. The window is what it reads in a fraction of a heartbeat interval. Pure.
 */

/** A mark is sent after this many bytes, or after an eighth of the window if that is more. */
const markEveryBytes = 16 * 1024
/** The initial window: one second at 256 kbit/s. */
const initialWindowBytes = 32 * 1024
const windowMinBytes = 16 * 1024
/** The largest window. It exceeds the socket buffer, so the socket becomes the limit. */
const windowMaxBytes = 16 * 1024 * 1024
/** A line that fills this window within `soonMs` passes the largest frame in a few milliseconds. */
const fastBytes = 1024 * 1024
/** Up to this queueing delay the window grows by the bytes acknowledged, which doubles it each round trip. */
const soonMs = 200
/** From this queueing delay on the window is halved. The gap above `soonMs` tolerates the pauses of busy processes. */
const lateMs = 700

/** How often the base round-trip time is measured, because routes change. */
const probeEveryMs = 10_000

interface Mark {
  readonly number: number
  readonly upToBytes: number
  readonly atMs: number
  /** The mark was sent on an idle link, to measure the base round-trip time. */
  readonly isProbe: boolean
}

export class CongestionWindow {
  #windowBytes = initialWindowBytes
  #sentBytes = 0
  #readBytes = 0
  #markedBytes = 0
  /** `#sentBytes` at the last halving. Late acknowledgements of earlier bytes do not halve the window again. */
  #halvedBytes = 0
  #marks: readonly Mark[] = []
  #number = 0
  /** The base round-trip time, without queueing delay. */
  #baseRttMs = 0
  #probedMs = Number.NEGATIVE_INFINITY

  get hasCapacity(): boolean {
    return this.#sentBytes - this.#readBytes < this.#windowBytes
  }

  get isFast(): boolean {
    return this.#windowBytes >= fastBytes
  }

  /** Call before a large transfer. Returns the number of a mark to send first, if one is due. */
  begins(nowMs: number): number | undefined {
    if (this.#marks.length > 0 || nowMs - this.#probedMs < probeEveryMs) return undefined
    this.#probedMs = nowMs
    return this.#mark(nowMs, true)
  }

  /** Counts sent bytes. Returns the number of a mark to send next, if one is due. */
  sent(bytes: number, nowMs: number): number | undefined {
    this.#sentBytes += bytes
    if (this.#sentBytes - this.#markedBytes < Math.max(markEveryBytes, this.#windowBytes / 8)) return undefined
    return this.#mark(nowMs, false)
  }

  #mark(nowMs: number, isProbe: boolean): number {
    this.#markedBytes = this.#sentBytes
    this.#number = (this.#number + 1) % 2 ** 32
    this.#marks = [...this.#marks, { number: this.#number, upToBytes: this.#sentBytes, atMs: nowMs, isProbe }]
    return this.#number
  }

  /** The other end has read everything before this mark. */
  read(number: number, nowMs: number): void {
    const at = this.#marks.findIndex((mark) => mark.number === number)
    const mark = this.#marks[at]
    if (mark === undefined) return
    this.#marks = this.#marks.slice(at + 1)
    const rttMs = nowMs - mark.atMs
    // Other traffic or a busy peer can delay a probe, so any faster mark lowers the estimate.
    this.#baseRttMs = mark.isProbe ? rttMs : Math.min(this.#baseRttMs, rttMs)
    const queueingMs = rttMs - this.#baseRttMs
    if (queueingMs <= soonMs) this.#windowBytes = Math.min(this.#windowBytes + mark.upToBytes - this.#readBytes, windowMaxBytes)
    if (queueingMs >= lateMs && mark.upToBytes > this.#halvedBytes) {
      this.#windowBytes = Math.max(this.#windowBytes / 2, windowMinBytes)
      this.#halvedBytes = this.#sentBytes
    }
    this.#readBytes = mark.upToBytes
  }
}
