/** The option `managers`, which says how many managers vote in Raft, and what a manager's process reports for that decision. */

import { natural, object, optional, type Reader, string } from '../../base/wire/decode.js'

/**
 * How many managers vote. With `auto`, the votes follow the running managers. With `all` or a number, an absent manager keeps its
 * vote until a standby takes it.
 */
export type VotingRule = 'auto' | 'all' | number

export const votersMax = 15

/** The latest process of a manager. The times are the leader's. */
export interface ManagerProcess {
  /** The id by which links know the process. */
  readonly instance: string
  readonly managers: VotingRule
  readonly startedAtMs: number
  /** When `createPeer` resolved, and the app's own code began to run. Absent until then. */
  readonly readyAtMs?: number
}

const readRule: Reader<VotingRule> = (value, path) => (value === 'auto' || value === 'all' ? value : natural(value, path))

/** A process gives durations, because its clock may differ from the leader's. */
export const processReportFields = { instance: string, managers: readRule, ageMs: natural, readyForMs: optional(natural) }
export const readProcessReport = object(processReportFields)
export type ProcessReport = ReturnType<typeof readProcessReport>

/** The rule under which the most absent managers keep their votes. */
export function mostConservative(rules: readonly VotingRule[]): VotingRule {
  if (rules.includes('all')) return 'all'
  const numbers = rules.filter((rule) => typeof rule === 'number')
  return numbers.length === 0 ? 'auto' : Math.max(...numbers)
}

/**
 * True for a manager that is down and has no vote. Each deploy onto empty disks leaves such records behind, so nothing waits
 * for them.
 */
export function isRetiredManager(
  { state, raftId }: { readonly state?: string; readonly raftId?: number | undefined },
  voters: readonly number[],
): boolean {
  return state === 'down' && raftId !== undefined && voters.length > 0 && !voters.includes(raftId)
}
