/**
 * The two state machines of a snapshot transfer, without time or I/O. The sender offers a file. The receiver answers the offer
 * and each piece with the next offset that it needs. It rejects damaged or out-of-order pieces, and the sender rewinds. After any
 * other failure the sender offers again.
 */
import { assert } from '../../../base/assert.js'
import type { SnapshotDigest } from '../../wal/index.js'

export type PieceResponse =
  /** Accepted. Continue from `offset`. */
  | { readonly type: 'want'; readonly offset: number }
  /** Rejected. Resend from `offset`. */
  | { readonly type: 'again'; readonly offset: number }
  /** The snapshot is durable and was passed to the core, or was not needed. */
  | { readonly type: 'done' }
  /** The receiver cannot accept the snapshot now. */
  | { readonly type: 'refused'; readonly code: string; readonly message: string }

/** The next request to send. Pass its `round` to `onResponse`, so that responses from a failed round are ignored. */
export type SenderStep =
  | { readonly type: 'offer'; readonly round: number }
  | { readonly type: 'piece'; readonly round: number; readonly offset: number; readonly sizeBytes: number }

export interface PieceSenderOptions {
  readonly sizeBytes: number
  readonly pieceBytes: number
  /** Pieces that may be unanswered at once. */
  readonly window: number
}

export class PieceSender {
  readonly #options: PieceSenderOptions
  #phase: 'offer' | 'offered' | 'sending' | 'going-back' | 'done' = 'offer'
  #round = 1
  /** The receiver has every byte before this offset. */
  #wanted = 0
  #next = 0
  #inFlight = 0
  #furthest = 0
  #setbacks = 0

  constructor(options: PieceSenderOptions) {
    this.#options = options
  }

  get isDone(): boolean {
    return this.#phase === 'done'
  }

  /** Bytes the receiver has. */
  get doneBytes(): number {
    return this.isDone ? this.#options.sizeBytes : this.#wanted
  }

  /** Failures since the receiver last reached a new highest offset. */
  get setbacks(): number {
    return this.#setbacks
  }

  /** What to send now; undefined while a response must come first, and when it is done. */
  next(): SenderStep | undefined {
    const { sizeBytes, pieceBytes, window } = this.#options
    const round = this.#round
    if (this.#phase === 'offer') {
      this.#phase = 'offered'
      return { type: 'offer', round }
    }
    if (this.#phase !== 'sending' || this.#inFlight >= window || this.#next >= sizeBytes) return undefined
    const offset = this.#next
    const pieceSize = Math.min(pieceBytes, sizeBytes - offset)
    this.#next += pieceSize
    this.#inFlight++
    return { type: 'piece', round, offset, sizeBytes: pieceSize }
  }

  onResponse(round: number, response: PieceResponse): void {
    if (round !== this.#round || this.#phase === 'done') return
    if (response.type === 'done') this.#phase = 'done'
    else if (response.type === 'refused' || response.offset < 0 || response.offset > this.#options.sizeBytes) this.broken(round)
    else if (this.#phase === 'offered') this.#begin(response.offset)
    else this.#onPiece(response)
  }

  /** Ends the round after a link failure or rejection. The next step is a new offer. */
  broken(round: number): void {
    if (round !== this.#round || this.#phase === 'done') return
    this.#setbacks++
    this.#round++
    this.#phase = 'offer'
    this.#inFlight = 0
  }

  #begin(offset: number): void {
    this.#phase = 'sending'
    this.#recordProgress(offset)
    this.#next = offset
    // The receiver has every byte but did not report `done`. A new offer makes it finish.
    if (offset === this.#options.sizeBytes) this.broken(this.#round)
  }

  #onPiece(response: Extract<PieceResponse, { readonly offset: number }>): void {
    assert(this.#inFlight > 0, 'an answer belongs to a piece')
    this.#inFlight--
    if (response.type === 'want') this.#recordProgress(Math.max(response.offset, this.#wanted))
    else {
      this.#setbacks++
      this.#wanted = response.offset
      this.#phase = 'going-back'
    }
    if (this.#inFlight > 0) return
    // No piece is in flight, so continue from the offset in the last response.
    if (this.#phase === 'going-back') this.#phase = 'sending'
    if (this.#next >= this.#options.sizeBytes && this.#wanted === this.#options.sizeBytes) this.broken(this.#round)
    else if (this.#next > this.#wanted) this.#next = this.#wanted
  }

  #recordProgress(offset: number): void {
    this.#wanted = offset
    if (offset <= this.#furthest) return
    this.#furthest = offset
    this.#setbacks = 0
  }
}

/** What the receiver knows of a piece before it writes it. */
export interface PieceHead {
  readonly digest: SnapshotDigest
  readonly offset: number
  readonly sizeBytes: number
  /** Its bytes match its checksum. */
  readonly isIntact: boolean
}

export type ReceiverDecision = 'write' | PieceResponse

export class PieceReceiver {
  #digest: SnapshotDigest | undefined
  #haveBytes = 0

  /** The snapshot being received, if any. */
  get receiving(): { readonly digest: SnapshotDigest; readonly haveBytes: number } | undefined {
    return this.#digest && { digest: this.#digest, haveBytes: this.#haveBytes }
  }

  /** Switches to receiving this snapshot, of which `haveBytes` are already stored. */
  begin(digest: SnapshotDigest, haveBytes: number): 'whole' | PieceResponse {
    this.#digest = digest
    this.#haveBytes = haveBytes
    return haveBytes === digest.sizeBytes ? 'whole' : { type: 'want', offset: haveBytes }
  }

  piece({ digest, offset, sizeBytes, isIntact }: PieceHead): ReceiverDecision {
    if (this.#digest === undefined || !isSameDigest(this.#digest, digest)) {
      return { type: 'refused', code: 'ERR_SKEIN_ABORTED', message: 'this snapshot is not being received; offer it first' }
    }
    const isNext = offset === this.#haveBytes && sizeBytes > 0 && offset + sizeBytes <= digest.sizeBytes
    return isNext && isIntact ? 'write' : { type: 'again', offset: this.#haveBytes }
  }

  /** The piece of the last decision is in the file. */
  wrote(sizeBytes: number): 'whole' | PieceResponse {
    assert(this.#digest !== undefined, 'a piece is written only during a transfer')
    this.#haveBytes += sizeBytes
    return this.#haveBytes === this.#digest.sizeBytes ? 'whole' : { type: 'want', offset: this.#haveBytes }
  }

  end(): void {
    this.#digest = undefined
    this.#haveBytes = 0
  }
}

function isSameDigest(a: SnapshotDigest, b: SnapshotDigest): boolean {
  return a.index === b.index && a.term === b.term && a.sizeBytes === b.sizeBytes && a.crc === b.crc
}
