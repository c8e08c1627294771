/** How many calls may be in flight on one link, in one direction. Each lane has its own count, so no lane can starve another. */
import type { LinkRole } from '../../security/index.js'

/**
 * - `upkeep`: sessions, certificates and renewals of leases. Without these calls a process loses what it holds.
 * - `grants`: the streams of leases, which stay open.
 * - `claims`: asking for locks and duties, and releasing them.
 * - `status`: the probe by which a caller chooses its manager.
 * - `other`: everything else, such as an app's reads, writes and watches.
 */
export type Lane = 'upkeep' | 'grants' | 'claims' | 'status' | 'other'

const callsMax = 1024
/** A manager relays for all its clients and workers, and none of them may exhaust the limit. */
const relayedMax = 16 * callsMax

export function laneOf(method: string): Lane {
  if (!method.startsWith('control.')) return /^(?:session\.|relay\.|join\.(?:renew|trust)$)/.test(method) ? 'upkeep' : 'other'
  if (method === 'control.leases.renew') return 'upkeep'
  if (method === 'control.lease') return 'grants'
  if (method === 'control.status') return 'status'
  return /^control\.(?:leases|claims|runs)\./.test(method) ? 'claims' : 'other'
}

export class CallBudget {
  readonly #counts: Record<Lane, number> = { upkeep: 0, grants: 0, claims: 0, status: 0, other: 0 }

  count(lane: Lane): number {
    return this.#counts[lane]
  }

  /** @param role The role of the link's other end. */
  isFull(lane: Lane, role: LinkRole): boolean {
    // Each relayed session keeps one stream open, so the calls of sessions need room beyond the largest number of nodes.
    const limit = role !== 'manager' ? callsMax : lane === 'upkeep' ? relayedMax + callsMax : relayedMax
    return this.#counts[lane] >= limit
  }

  take(lane: Lane): void {
    this.#counts[lane]++
  }

  giveBack(lane: Lane): void {
    this.#counts[lane]--
  }
}
