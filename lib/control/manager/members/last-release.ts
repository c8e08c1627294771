/** How a manager starts beside those of 0.10.0, which know only the call `vote.acknowledged`. Pure. */

import type { VoteFacts } from './electorate.js'
import { safeVoters } from './votes.js'

/**
 * Whether a starting manager may report ready. It must vote, and any voters that it replaces must have lost their votes.
 * @param dependable The voters that have its entry and are not stopping.
 */
export function isSettledUnderLastRelease(
  { cluster, own, voters }: VoteFacts,
  self: number,
  dependable: readonly number[],
): boolean {
  const expect = own.expect ?? cluster?.expect
  if (expect === undefined || typeof own.managers === 'number') return true
  return voters.includes(self) && (voters.length <= Math.max(expect, safeVoters) || voters.every((id) => dependable.includes(id)))
}

/** Answers `vote.acknowledged`: the members that have this entry and are not stopping. Empty unless this manager leads. */
export function acknowledgedBy(
  { records }: VoteFacts,
  progress: ReadonlyMap<number, { readonly match: number }>,
  index: number,
): readonly number[] {
  return records.flatMap(({ raftId, isStopping }) =>
    !isStopping && (progress.get(raftId)?.match ?? -1) >= index ? [raftId] : [],
  )
}
