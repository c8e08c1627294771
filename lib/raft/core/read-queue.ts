import type { Message } from './messages.js'
import type { JointConfig } from './quorum.js'
import type { RaftId } from './state.js'

/** Limit on reads waiting at one leader. Further requests are ignored, and the requesters retry. */
const MAX_WAITING_READS = 65_536

interface WaitingRead {
  readonly position: number
  /** The commit index when the request arrived. This index must be applied before the read is answered. */
  readonly index: number
  readonly request: Message
}

/**
 * Reads waiting for proof that this peer is still the leader (thesis §6.4, steps 2 and 3).
 *
 * Each request gets a position that increases within the term. Heartbeats carry the latest position and responses echo it. A
 * response therefore confirms exactly the reads up to its position, whatever request contexts the callers use.
 */
export class ReadQueue {
  #position = 0
  #waiting: WaitingRead[] = []
  readonly #acked = new Map<RaftId, number>()
  /** Requests from before the first commit in this term, when the commit index may still be behind (thesis §6.4, step 1). */
  #early: Message[] = []

  get size(): number {
    return this.#waiting.length + this.#early.length
  }

  /** Position of the last waiting read; 0 when none waits. */
  get lastPosition(): number {
    return this.#waiting.at(-1)?.position ?? 0
  }

  /**
   * The context that heartbeats carry and responses echo: the last read position, then the heartbeat number unless it is 0. Each
   * is eight bytes, big-endian. Null if both are 0.
   */
  heartbeatContext(beat: number): Uint8Array | null {
    const position = this.lastPosition
    if (position === 0 && beat === 0) return null
    const context = new Uint8Array(beat === 0 ? 8 : 16)
    const view = new DataView(context.buffer)
    view.setBigUint64(0, BigInt(position))
    if (beat > 0) view.setBigUint64(8, BigInt(beat))
    return context
  }

  postpone(request: Message): void {
    if (this.size < MAX_WAITING_READS) this.#early.push(request)
  }

  takePostponed(): readonly Message[] {
    const early = this.#early
    this.#early = []
    return early
  }

  add(index: number, request: Message): void {
    if (this.size < MAX_WAITING_READS) this.#waiting.push({ position: ++this.#position, index, request })
  }

  /** `id` still followed this leader when it saw `position`. */
  ack(id: RaftId, position: number): void {
    if (position <= this.#position && position > this.ackedIndex(id)) this.#acked.set(id, position)
  }

  ackedIndex(id: RaftId): number {
    return this.#acked.get(id) ?? 0
  }

  /** Takes out the reads that a quorum has confirmed. */
  takeConfirmed(voters: JointConfig): readonly WaitingRead[] {
    // The commit calculation, applied to positions, gives the highest position that a quorum has echoed.
    const upTo = voters.committedIndex(this)
    const count = this.#waiting.findIndex(({ position }) => position > upTo)
    return this.#waiting.splice(0, count < 0 ? this.#waiting.length : count)
  }
}
