/**
 * Limits the bandwidth that the SWIM failure detector spends on sync replies, in which it sends parts of its member table to
 * other peers.
 */
import type { NodeId } from '../../base/ids.js'

/**
 * A token bucket for sync replies. The burst covers twenty full tables of 10,000 members, or every member of a group of a
 * hundred. When thousands join together, unanswered members ask again after a later ping.
 */
const burstBytes = 4 * 1024 * 1024
const bytesPerMs = 8 * 1024
/** An unanswered requester loses its place unless it asks again within one to two windows. */
const windowMs = 1_000
/** Requesters tracked. Further requesters are treated as having received nothing. */
const requestersMax = 16 * 1024

/**
 * Decides which sync requests are answered under load. While half the budget is left, all are answered. Below that, waiting
 * requesters take turns, so none can starve the others. The budget keeps refilling meanwhile.
 *
 * Turns follow start-time fair queueing (Goyal 1997). The virtual clock counts bytes and equals the start tag of the last reply.
 * A requester's next reply starts at the finish tag of its previous reply.
 */
export class SyncBudget {
  #leftBytes = burstBytes
  #filledMs = 0
  #windowEndMs = Number.NEGATIVE_INFINITY
  #clockBytes = 0
  /** Each requester's finish tag, if it is ahead of the virtual clock. */
  readonly #ends = new Map<NodeId, number>()
  /** The start tags of unanswered requesters, in this window and the previous window. */
  #waiting = new Map<NodeId, number>()
  #waitingBefore = new Map<NodeId, number>()
  /** The cached lowest start tag. Replies invalidate the cache, and they are rate limited. */
  #first: number | undefined
  /** Requests left unanswered because the budget was exhausted. */
  leftOpen = 0

  /** One reply may overdraw the budget by any amount. Otherwise a very large table could never be sent. */
  mayRespond(requester: NodeId, nowMs: number): boolean {
    const hasPlenty = this.hasPlenty(nowMs)
    // A waiting requester keeps its start tag, and so stays ahead of later arrivals.
    const begins = this.#waiting.get(requester) ?? this.#waitingBefore.get(requester) ?? this.#beginOf(requester)
    if (hasPlenty || (this.#leftBytes > 0 && begins <= this.#firstWaiting())) {
      const [waited, waitedBefore] = [this.#waiting.delete(requester), this.#waitingBefore.delete(requester)]
      if (waited || waitedBefore) this.#first = undefined
      return true
    }
    if (this.#waiting.size < requestersMax) {
      this.#waiting.set(requester, begins)
      this.#first = Math.min(this.#firstWaiting(), begins)
    }
    this.leftOpen++
    return false
  }

  /** Charges a reply that `mayRespond` allowed. */
  spend(requester: NodeId, sizeBytes: number): void {
    this.#leftBytes = Math.max(-burstBytes, this.#leftBytes - sizeBytes)
    const begins = this.#beginOf(requester)
    this.#clockBytes = begins
    if (this.#ends.size < requestersMax || this.#ends.has(requester)) this.#ends.set(requester, begins + sizeBytes)
  }

  /** True while more than half of the budget is left, so that every request is answered. */
  hasPlenty(nowMs: number): boolean {
    this.#fill(nowMs)
    return this.#leftBytes > burstBytes / 2
  }

  /** Charges a small reply that needs no permission. Small replies never use the reserved half of the budget. */
  spendLittle(sizeBytes: number): void {
    this.#leftBytes = Math.max(Math.min(this.#leftBytes, burstBytes / 2), this.#leftBytes - sizeBytes)
  }

  #fill(nowMs: number): void {
    this.#leftBytes = Math.min(burstBytes, this.#leftBytes + (nowMs - this.#filledMs) * bytesPerMs)
    this.#filledMs = nowMs
    if (nowMs < this.#windowEndMs) return
    this.#waitingBefore = nowMs < this.#windowEndMs + windowMs ? this.#waiting : new Map()
    this.#waiting = new Map()
    this.#first = undefined
    this.#windowEndMs = nowMs + windowMs
    for (const [requester, end] of this.#ends) if (end <= this.#clockBytes) this.#ends.delete(requester)
  }

  #beginOf(requester: NodeId): number {
    return Math.max(this.#clockBytes, this.#ends.get(requester) ?? 0)
  }

  #firstWaiting(): number {
    if (this.#first !== undefined) return this.#first
    let first = Number.POSITIVE_INFINITY
    for (const waiting of [this.#waiting, this.#waitingBefore])
      for (const begins of waiting.values()) first = Math.min(first, begins)
    this.#first = first
    return first
  }
}
