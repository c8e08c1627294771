import { beatOf, type Message, type RaftId } from '../../core/index.js'

/** Number of heartbeats whose send time is kept. */
const BEATS_MAX = 64
/** Weight of a new sample in the moving average, as in TCP. */
const SHARE_OF_NEW = 1 / 8

/** Heartbeat round-trip times measured by the leader. They include the network and both event loops, but no disk I/O. */
export class HeartbeatRoundTrips {
  #term = 0
  readonly #sentAtMs = new Map<number, number>()
  readonly #smoothedMs = new Map<RaftId, number>()

  /** Records a heartbeat's send time. Heartbeats with the same number are sent together. */
  leaves({ term, context }: Message, nowMs: number): void {
    if (term !== this.#term) this.#begin(term)
    const beat = beatOf(context)
    if (beat === 0 || this.#sentAtMs.has(beat)) return
    this.#sentAtMs.set(beat, nowMs)
    this.#sentAtMs.delete(beat - BEATS_MAX)
  }

  /** Takes a sample for each response to a heartbeat of this term. */
  arrived(from: RaftId, messages: readonly Message[], nowMs: number): void {
    for (let at = 0; at < messages.length; at++) {
      const { type, term, context } = messages[at] as Message
      if (type !== 'MsgHeartbeatResp' || term !== this.#term) continue
      const sentAtMs = this.#sentAtMs.get(beatOf(context))
      if (sentAtMs !== undefined) this.#measured(from, nowMs - sentAtMs)
    }
  }

  /** Milliseconds, smoothed; undefined before the first response in this term. */
  ofMs(id: RaftId): number | undefined {
    return this.#smoothedMs.get(id)
  }

  #begin(term: number): void {
    this.#term = term
    this.#sentAtMs.clear()
    this.#smoothedMs.clear()
  }

  #measured(id: RaftId, ms: number): void {
    const known = this.#smoothedMs.get(id)
    this.#smoothedMs.set(id, known === undefined ? ms : known + (ms - known) * SHARE_OF_NEW)
  }
}
