/**
 * Limits the RPC calls in flight on one connection between peers, in one direction. Calls are grouped by kind into lanes. Each
 * lane has its own count, so that none can starve another.
 * - `upkeep`: workers' sessions with the leader, certificates and lease renewals.
 * - `grants`: the long-lived streams of leases.
 * - `claims`: requests for locks, singletons and cron jobs, and their release.
 * - `status`: the probe by which a caller chooses its manager.
 */
import type { CallLane } from '../../protocol/contract/call.js'
import type { LinkRole } from '../../protocol/security/index.js'

const callsMax = 1024
/** A manager relays for all its clients and workers, and none of them may exhaust the limit. */
const relayedMax = 16 * callsMax

export class CallBudget {
  readonly #counts: Record<CallLane, number> = { upkeep: 0, grants: 0, claims: 0, status: 0, other: 0 }

  count(lane: CallLane): number {
    return this.#counts[lane]
  }

  /** @param role The role of the link's other end. */
  isFull(lane: CallLane, role: LinkRole): boolean {
    // Each relayed session keeps one stream open, so the calls of sessions need capacity beyond the largest number of nodes.
    const limit = role !== 'manager' ? callsMax : lane === 'upkeep' ? relayedMax + callsMax : relayedMax
    return this.#counts[lane] >= limit
  }

  take(lane: CallLane): void {
    this.#counts[lane]++
  }

  giveBack(lane: CallLane): void {
    this.#counts[lane]--
  }
}
