/**
 * Limits the RPC calls in flight on one connection between peers, in one direction. Calls are grouped by kind into lanes. Each
 * lane has its own count, so that none can starve another.
 */
import { SkeinError } from '../../base/errors.js'
import type { CallLane } from '../../protocol/contract/call.js'
import type { LinkRole } from '../../protocol/security/index.js'

const callsMax = 1024
/** A manager relays for all its clients and workers, and none of them may exhaust the limit. */
const relayedMax = 16 * callsMax
const watchesMax = 16_384

export function kindOf(lane: CallLane): 'streams' | 'calls' {
  return lane === 'watches' || lane === 'streams' ? 'streams' : 'calls'
}

export class CallBudget {
  readonly #counts: Record<CallLane, number> = { upkeep: 0, grants: 0, claims: 0, status: 0, watches: 0, streams: 0, other: 0 }

  /** The error for a call in a full lane. */
  refusal(lane: CallLane, state: string): SkeinError {
    const count = this.#counts[lane]
    if (kindOf(lane) === 'calls')
      return new SkeinError('ERR_SKEIN_BUSY', `${count} calls on one link are ${state}`, { limit: 'calls' })
    const message = `${count} ${lane} are open on one link, which is the limit; end those that you no longer read, with their signal`
    return new SkeinError('ERR_SKEIN_BUSY', message, { limit: lane })
  }

  /** @param role The role of the link's other end. */
  isFull(lane: CallLane, role: LinkRole): boolean {
    // Each relayed session keeps one stream open, so the calls of sessions need capacity beyond the largest number of nodes.
    const limit =
      lane === 'watches' ? watchesMax : role !== 'manager' ? callsMax : lane === 'upkeep' ? relayedMax + callsMax : relayedMax
    return this.#counts[lane] >= limit
  }

  take(lane: CallLane): void {
    this.#counts[lane]++
  }

  giveBack(lane: CallLane): void {
    this.#counts[lane]--
  }
}
