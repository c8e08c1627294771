/**
 * The follower's side of a Raft snapshot transfer. The leader first sends an offer, which identifies the file by a digest (index,
 * term, size and checksum), and then the file in pieces.
 */

import createDebug from 'debug'
import { abortedError, isSkeinError, messageOf, SkeinError } from '../../../base/errors.js'
import type { Message, RaftId, Snapshot } from '../../core/index.js'
import type { PartialSnapshot, RaftDisk, SnapshotDigest } from '../../wal/index.js'
import type { SnapshotTransfer } from './outgoing-snapshots.js'
import { decodeRequest, encodeResponse, type PieceRequest } from './piece-codec.js'
import { PieceReceiver, type PieceResponse } from './piece-protocol.js'

const debug = createDebug('skein:raft')
/** Limit on queued pieces. A well-behaved sender has two in flight. */
const waitingMax = 16

type Offer = Extract<PieceRequest, { readonly type: 'offer' }>
type Piece = Extract<PieceRequest, { readonly type: 'piece' }>
type SnapshotMessage = Message & { readonly snapshot: Snapshot }

export interface IncomingParts {
  readonly disk: RaftDisk
  /**
   * Decodes the message that announces a snapshot.
   * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE and others, if it is malformed or not addressed to this peer
   */
  open(from: RaftId, frame: Uint8Array): SnapshotMessage
  position(): { readonly term: number; readonly commit: number }
  /** Passes the snapshot message to the core, once the file is durable or not needed. */
  stored(message: SnapshotMessage): void
}

/**
 * Receives one snapshot at a time and stores it before notifying the core. A partial file survives broken links, restarts and
 * leader changes, provided that the next offer has the same digest.
 *
 * On a disk error the file is deleted to free space for the log, and the sender is refused. The peer keeps running, because it
 * has not acknowledged the snapshot.
 */
export class IncomingSnapshots {
  readonly #parts: IncomingParts
  readonly #pieces = new PieceReceiver()
  #partial: PartialSnapshot | undefined
  #offered: { readonly from: RaftId; readonly message: SnapshotMessage } | undefined
  #last: Promise<unknown> = Promise.resolve()
  #waiting = 0
  #stopped: { readonly reason: unknown } | undefined

  constructor(parts: IncomingParts) {
    this.#parts = parts
  }

  get transfers(): readonly SnapshotTransfer[] {
    const receiving = this.#pieces.receiving
    if (receiving === undefined || this.#offered === undefined) return []
    const { digest, haveBytes } = receiving
    const { index, sizeBytes } = digest
    return [{ peer: this.#offered.from, direction: 'in', index, sizeBytes, doneBytes: haveBytes }]
  }

  /**
   * Takes one piece, in the order they come; resolves with the response for its sender.
   * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE, ERR_SKEIN_OTHER_CLUSTER, ERR_SKEIN_WIRE_VERSION, ERR_SKEIN_BUSY, ERR_SKEIN_STOPPED
   */
  async receive(from: RaftId, piece: Uint8Array): Promise<Uint8Array> {
    const request = decodeRequest(piece)
    if (this.#waiting >= waitingMax)
      throw new SkeinError('ERR_SKEIN_BUSY', 'too many pieces of snapshots wait', { limit: 'pieces' })
    this.#waiting++
    const response = this.#last.then(() => this.#respond(from, request))
    // An error goes to this piece's sender and must not fail the next piece.
    this.#last = response.catch(() => undefined)
    try {
      return encodeResponse(await response)
    } finally {
      this.#waiting--
    }
  }

  /** Rejects further pieces and waits for the current write. The partial file is kept for the next start. */
  async end(reason: unknown): Promise<void> {
    this.#stopped ??= { reason }
    await this.#last
  }

  async #respond(from: RaftId, request: PieceRequest): Promise<PieceResponse> {
    this.#rejectIfStopped()
    try {
      return request.type === 'offer' ? await this.#offer(from, request) : await this.#piece(request)
    } catch (error) {
      this.#rejectIfStopped()
      if (isSkeinError(error, 'ERR_SKEIN_CORRUPT')) return await this.#startOver(request.digest, error)
      if (!isSkeinError(error, 'ERR_SKEIN_STORAGE')) throw error
      await this.#drop(error)
      return { type: 'refused', code: error.code, message: error.message }
    }
  }

  async #offer(from: RaftId, { digest, isIntact, frame }: Offer): Promise<PieceResponse> {
    const { open, position, disk } = this.#parts
    if (!isIntact)
      throw new SkeinError('ERR_SKEIN_BAD_MESSAGE', 'snapshot: the offer was damaged on its way', { path: 'snapshot' })
    const message = open(from, frame)
    const { index, term } = message.snapshot
    if (index !== digest.index || term !== digest.term) {
      throw new SkeinError('ERR_SKEIN_BAD_MESSAGE', 'snapshot: expected the file that its MsgSnap names', {
        path: 'snapshot',
      })
    }
    if (message.term < position().term) {
      return { type: 'refused', code: 'ERR_SKEIN_ABORTED', message: `its sender led in term ${message.term}; that is over` }
    }
    if (index <= position().commit || disk.hasSnapshot(digest)) return this.#reportStored(message)
    this.#partial = await disk.receiveSnapshot(digest)
    this.#offered = { from, message }
    // Resume after the bytes already stored. `whole` means that the file is complete; otherwise `next` asks for the next offset.
    const next = this.#pieces.begin(digest, this.#partial.sizeBytes)
    return next === 'whole' ? await this.#finish() : next
  }

  async #piece({ digest, offset, bytes, isIntact }: Piece): Promise<PieceResponse> {
    // A damaged or out-of-order piece is not written, and the decision is then the response to its sender.
    const decision = this.#pieces.piece({ digest, offset, sizeBytes: bytes.length, isIntact })
    if (decision !== 'write') return decision
    await this.#partial?.append(bytes)
    const next = this.#pieces.wrote(bytes.length)
    return next === 'whole' ? await this.#finish() : next
  }

  async #finish(): Promise<PieceResponse> {
    const [partial, offered] = [this.#partial, this.#offered]
    if (partial === undefined || offered === undefined) throw abortedError('snapshot', 'no snapshot is being received')
    await this.#parts.disk.snapshotReceived(partial)
    this.#forget()
    this.#rejectIfStopped()
    return this.#reportStored(offered.message)
  }

  #reportStored(message: SnapshotMessage): PieceResponse {
    this.#parts.stored(message)
    return { type: 'done' }
  }

  /** Discards the file and starts again when every piece arrived intact but the file fails verification. */
  async #startOver(digest: SnapshotDigest, error: unknown): Promise<PieceResponse> {
    const offered = this.#offered
    await this.#drop(error)
    this.#offered = offered
    this.#partial = await this.#parts.disk.receiveSnapshot(digest)
    this.#pieces.begin(digest, 0)
    return { type: 'again', offset: 0 }
  }

  async #drop(error: unknown): Promise<void> {
    debug('dropped an incoming snapshot: %s', messageOf(error))
    this.#forget()
    // If the removal fails too, the file is found and checked again at the next offer or start.
    await this.#parts.disk.dropIncomingSnapshot().catch(() => undefined)
  }

  #forget(): void {
    this.#partial = undefined
    this.#offered = undefined
    this.#pieces.end()
  }

  #rejectIfStopped(): void {
    if (this.#stopped !== undefined) throw this.#stopped.reason
  }
}
