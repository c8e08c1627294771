/**
 * Computes when the SWIM failure detector declares a suspected member dead. An accusation is one member's report of a failed
 * probe, with what it saw: no response, an accepted connection or a refused one.
 */
import type { NodeId } from '../../base/ids.js'
import type { Accusation } from './member.js'
import { type ResolvedSwimOptions, suspicionBounds } from './options.js'

/** The inputs to a suspicion's timeout. Times are on the local clock. */
export interface SuspicionState {
  /** Accusations by live, credible members. */
  readonly credible: readonly Accusation[]
  /** Members alive or suspect, the suspect and ourselves included. */
  readonly members: number
  /** When we learned of the suspicion. */
  readonly sinceMs: number
  /** When we first heard of a refusal. */
  readonly refusedMs: number | undefined
  /** When the unresponsive member's host last accepted a connection, in this suspicion or an earlier one. */
  readonly degradedMs: number | undefined
  /** When the suspect's last packet arrived during this suspicion. */
  readonly heardMs: number | undefined
  /** Our own health score (0 is healthy) if we are the only accuser, and otherwise 0. */
  readonly localHealth: number
}

/**
 * When the suspect counts as dead. Infinite while there is no credible accuser.
 *
 * - Two members' connections were refused: after a short wait. A single refusal may come from a firewall.
 * - The host accepts connections: the process is paused, and gets at least `pauseToleranceMs`.
 * - Otherwise: after max − (max − min) · ln(C + 1) / ln(K + 1), with C of K expected confirmations.
 *
 * The last timeout grows if we are the only accuser and our health score is poor.
 * @see Lifeguard (arXiv 1707.00788) §IV-B
 */
export function deadAtMs(evidence: SuspicionState, options: ResolvedSwimOptions): number {
  const { credible, members, sinceMs, refusedMs, degradedMs, heardMs, localHealth } = evidence
  if (credible.length === 0) return Number.POSITIVE_INFINITY
  const refusals = credible.filter(({ saw }) => saw === 'refused').length
  if (refusedMs !== undefined && (heardMs === undefined || heardMs < refusedMs) && refusals >= witnessesNeeded(members)) {
    // A group of two has no second witness, so wait ten times as long.
    return refusedMs + options.refusedWindowMs * (members <= 2 ? 10 : 1)
  }
  const { minMs, maxMs } = suspicionBounds(members, options)
  // A small group has fewer members that can confirm, and a group of two has none.
  const expectedConfirmations = Math.min(options.confirmations, members - 2)
  const confirmations = Math.min(expectedConfirmations, credible.length - 1)
  const part = expectedConfirmations <= 0 ? 1 : Math.log(confirmations + 1) / Math.log(expectedConfirmations + 1)
  const silentMs = sinceMs + (maxMs - (maxMs - minMs) * part) * (1 + localHealth / 4)
  return degradedMs === undefined ? silentMs : Math.max(silentMs, degradedMs + options.pauseToleranceMs)
}

/** The number of credible accusers needed to accept a refusal or another member's decision. */
export function witnessesNeeded(members: number): number {
  return members <= 2 ? 1 : 2
}

export function credibleOf(accusations: readonly Accusation[], isCredible: (accuser: NodeId) => boolean): readonly Accusation[] {
  return accusations.filter(({ by }) => isCredible(by))
}
