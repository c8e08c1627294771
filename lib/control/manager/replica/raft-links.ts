import { SkeinError } from '../../../base/errors.js'
import type { RaftLane } from '../../../base/wire/channels.js'
import { bytes } from '../../../base/wire/decode.js'
import type { LinkPool } from '../../../overlay/transport/index.js'
import type { RaftTransport } from '../../../raft/runner/index.js'

/** Bytes before a raft frame on a link: the sender's raft id, 48 bits. */
const headBytes = 6

/**
 * Carries Raft's messages over the connections (links) between managers. It maps Raft ids to node ids, which it learns from the
 * store, from joining and from incoming frames.
 */
export class RaftLinks implements RaftTransport {
  readonly #self: number
  readonly #pool: LinkPool
  readonly #nodeOf = new Map<number, string>()

  constructor(self: number, pool: LinkPool) {
    this.#self = self
    this.#pool = pool
  }

  learn(raftId: number, node: string): void {
    this.#nodeOf.set(raftId, node)
  }

  nodeOf(raftId: number): string | undefined {
    return this.#nodeOf.get(raftId)
  }

  send(to: number, frame: Uint8Array, lane?: RaftLane): boolean {
    const node = this.#nodeOf.get(to)
    if (node === undefined) return false
    const buffer = Buffer.allocUnsafe(headBytes + frame.length)
    buffer.writeUIntBE(this.#self, 0, headBytes)
    buffer.set(frame, headBytes)
    return this.#pool.sendRaft(node, buffer, lane)
  }

  /** Splits a message into the sender's Raft id and the frame. Returns undefined if the message is too short. */
  unwrap(node: string, buffer: Uint8Array): { readonly from: number; readonly frame: Uint8Array } | undefined {
    if (buffer.length <= headBytes) return undefined
    const from = Buffer.from(buffer.buffer, buffer.byteOffset, headBytes).readUIntBE(0, headBytes)
    this.learn(from, node)
    return { from, frame: buffer.subarray(headBytes) }
  }

  async sendSnapshotPiece(to: number, piece: Uint8Array, signal: AbortSignal): Promise<Uint8Array> {
    const node = this.#nodeOf.get(to)
    if (node === undefined)
      throw new SkeinError('ERR_SKEIN_UNREACHABLE', `raft member ${to} has no known node`, { address: String(to) })
    const response = await this.#pool.callBulk(node, 'raft.snapshot', { from: this.#self, piece }, { signal })
    return bytes(response, 'raft.snapshot')
  }
}
