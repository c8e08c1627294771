/**
 * Decides when each stream of a tunnel may send data. Bytes that the socket has taken cannot be overtaken, and the kernels and
 * routers on the way hold seconds of them. So the sender keeps only enough under way to fill the link, and the rest waits here,
 * where streams take turns. Pings measure what is under way: a pong confirms every byte that was sent before its ping. Pure.
 */
import type { TunnelPath } from './window.js'

/** What the queue remembers of one stream. */
export interface Sender {
  /** The tunnel's byte count after the first piece of the stream's latest burst. The burst ends when that piece is confirmed. */
  burstFrom: number
  burstBytes: number
}

export interface SendQueueDeps {
  readonly path: TunnelPath
  sendPing(): void
  /** Call `serve` once it has room again. */
  isSocketFull(): boolean
  nowMs(): number
}

/** One piece of a stream's data. */
export interface Piece {
  readonly bytes: number
  send(): void
  /** May add the stream's next piece. */
  sent(): void
}

/** How long data may queue on the way, beyond two round trips. Less would leave a link idle while either proxy is busy. */
const queueMs = 30
/** May always be under way. */
const baseBytes = 64 * 1024
const limitBytes = { first: 1024 * 1024, most: 64 * 1024 * 1024 }
/** A stream that sends no more than this per round trip is a small exchange. */
export const smallBytes = 32 * 1024
/** While pongs are very late, the round trip is measured this often. That leaves the link idle for one round trip. */
const remeasureMs = 2_000

export class SendQueue {
  readonly #deps: SendQueueDeps
  readonly #small = new Map<Sender, Piece>()
  readonly #bulk = new Map<Sender, Piece>()
  /** How far small exchanges are ahead of bulk data, while both wait. Each kind gets half of the link, so neither starves. */
  #smallLeadBytes = 0
  /** For each unanswered ping: its time, the count of sent bytes, and how many of them were under way. */
  readonly #pings: { readonly atMs: number; readonly sentBytes: number; readonly aheadBytes: number }[] = []
  #sentBytes = 0
  #confirmedBytes = 0
  #limitBytes = limitBytes.first
  #measuredAtMs = -Infinity
  /** No data is sent until all is confirmed, so that the next ping finds the way empty. */
  #isEmptying = false

  constructor(deps: SendQueueDeps) {
    this.#deps = deps
  }

  /** Sends the piece when it is the sender's turn, which may be at once. A sender waits with one piece at a time. */
  add(sender: Sender, piece: Piece): void {
    if (sender.burstFrom <= this.#confirmedBytes) {
      sender.burstFrom = Infinity
      sender.burstBytes = 0
    }
    sender.burstBytes += piece.bytes
    if (this.#small.size + this.#bulk.size === 0 && this.#hasRoom) this.#send(sender, piece)
    else (sender.burstBytes <= smallBytes ? this.#small : this.#bulk).set(sender, piece)
  }

  /** Returns the piece with which the sender waited. */
  remove(sender: Sender): Piece | undefined {
    const piece = this.#small.get(sender) ?? this.#bulk.get(sender)
    this.#small.delete(sender)
    this.#bulk.delete(sender)
    return piece
  }

  /** Gives turns while there is room. @param isLast Sends all that waits, because the tunnel is about to end. */
  serve(isLast = false): void {
    while (this.#small.size + this.#bulk.size > 0 && (isLast || this.#hasRoom)) this.#serveNext()
  }

  ping(): void {
    const sentBytes = this.#sentBytes
    this.#pings.push({ atMs: this.#deps.nowMs(), sentBytes, aheadBytes: sentBytes - this.#confirmedBytes })
    this.#deps.sendPing()
  }

  /** Pings until the round-trip time is known. */
  measure(): void {
    if (this.#pings.length === 0 && this.#deps.path.needsSamples) this.ping()
  }

  receivePong(): void {
    const { path } = this.#deps
    const ping = this.#pings.shift()
    if (ping === undefined) return
    const nowMs = this.#deps.nowMs()
    const tookMs = nowMs - ping.atMs
    // Our own data delays a ping. Counting that delay as distance would raise the limit, and so the delay, without end.
    if (path.needsSamples || ping.aheadBytes <= smallBytes || tookMs < path.roundTripMs) {
      path.addRoundTrip(tookMs)
      this.#measuredAtMs = nowMs
    }
    // A slow pong lowers the limit to what the link has carried in the wanted time, and a quick one can only raise it.
    const speed = Math.min(2, (2 * path.roundTripMs + queueMs) / tookMs)
    const fitting = Math.min(baseBytes + speed * ping.aheadBytes, limitBytes.most)
    this.#limitBytes = Math.max(fitting, this.#limitBytes * Math.min(1, Math.max(speed, 0.5)))
    this.#confirmedBytes = ping.sentBytes
    if (this.#isEmptying && this.#confirmedBytes === this.#sentBytes) {
      this.#isEmptying = false
      this.#measuredAtMs = nowMs
      this.ping()
    } else if (!this.#isEmptying && speed < 0.5 && nowMs - this.#measuredAtMs > remeasureMs) {
      // The link is slow, or the way has become longer. Only a ping with no data ahead can tell.
      this.#isEmptying = true
      this.ping()
    }
    this.measure()
    this.#pingIfDue()
    this.serve()
  }

  get #hasRoom(): boolean {
    return !this.#isEmptying && this.#sentBytes - this.#confirmedBytes < this.#limitBytes && !this.#deps.isSocketFull()
  }

  #serveNext(): void {
    const isContested = this.#small.size > 0 && this.#bulk.size > 0
    const isSmall = isContested ? this.#smallLeadBytes <= 0 : this.#small.size > 0
    const waiting = isSmall ? this.#small : this.#bulk
    const [sender, piece] = waiting.entries().next().value as [Sender, Piece]
    waiting.delete(sender)
    if (isContested) this.#smallLeadBytes += isSmall ? piece.bytes : -piece.bytes
    this.#send(sender, piece)
  }

  #send(sender: Sender, piece: Piece): void {
    this.#sentBytes += piece.bytes
    sender.burstFrom = Math.min(sender.burstFrom, this.#sentBytes)
    piece.send()
    this.#pingIfDue()
    piece.sent()
  }

  #pingIfDue(): void {
    const unmarkedBytes = this.#sentBytes - (this.#pings.at(-1)?.sentBytes ?? this.#confirmedBytes)
    if (unmarkedBytes >= this.#limitBytes / 4) this.ping()
  }
}
