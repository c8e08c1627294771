/**
 * Plans, on the leader, the Raft membership changes that follow when managers join, are promoted or are demoted. A learner
 * receives the log without voting. A change of type `l` makes a member a learner, `v` makes it a voter, and `r` removes it.
 * "Thesis" refers to Ongaro's dissertation on Raft.
 */
import type { ConfChangeSingle, ConfState } from '../../../raft/core/state.js'

/** The fields of a manager's record that matter for Raft membership. */
export interface DesiredMember {
  readonly raftId: number
  readonly node: string
}

/** One follower as the leader sees it. */
export interface MemberProgress {
  /** The highest log index that the follower is known to have. */
  readonly match: number
}

export interface RolesView {
  readonly self: number
  readonly conf: ConfState
  /** Managers that should be Raft members. */
  readonly wanted: readonly DesiredMember[]
  /** Managers that are being demoted. */
  readonly leaving: readonly DesiredMember[]
  /** Voters that respond now, the leader among them. */
  readonly responsive: ReadonlySet<number>
}

export type RolesStep =
  /** Several changes take effect together, through a joint configuration (thesis §4.3). */
  | { readonly type: 'change'; readonly changes: readonly ConfChangeSingle[] }
  /** This leader is being demoted. Another leader has to remove it from Raft. */
  | { readonly type: 'hand-over'; readonly to: number }
  /** The member has left Raft. Its record, and then its certificate, may now change to worker. */
  | { readonly type: 'release'; readonly member: DesiredMember }

/** A learner this close to the commit index has caught up: one batch away. */
const caughtUpWithin = 64

/**
 * Plans the next single change that moves the Raft configuration towards the managers' records. Returns undefined if they match
 * or the next step must wait.
 * - A new manager is a learner, so an unreachable node never costs the quorum (thesis §4.2.1). `votes` decides who votes.
 * - Removals come before additions, but no member is removed while that would cost the quorum.
 * - A demoted manager first loses its vote through `votes`. It leaves Raft before it loses its certificate. Otherwise it would be a voter that cannot respond.
 */
export function planRoles(view: RolesView): RolesStep | undefined {
  const { self, conf, wanted, leaving, responsive } = view
  const members = new Set([...conf.voters, ...conf.learners])
  const released = leaving.find(({ raftId }) => !members.has(raftId))
  if (released !== undefined) return { type: 'release', member: released }
  const wantedIds = new Set(wanted.map(({ raftId }) => raftId))
  const isLeaving = (id: number): boolean => leaving.some(({ raftId }) => raftId === id)
  const mayGo = (id: number): boolean => conf.learners.includes(id) || (!isLeaving(id) && mayRemoveVoter(conf, responsive, id))
  const gone = [...conf.learners, ...conf.voters].find((id) => !wantedIds.has(id) && id !== self && mayGo(id))
  if (gone !== undefined) return changeOf('r', [gone])
  const missing = wanted.find(({ raftId }) => !members.has(raftId))
  return missing && changeOf('l', [missing.raftId])
}

/** Undefined if there are no members to change. */
export function changeOf(type: ConfChangeSingle['type'], raftIds: readonly number[]): RolesStep | undefined {
  return raftIds.length === 0 ? undefined : { type: 'change', changes: raftIds.map((nodeId) => ({ type, nodeId })) }
}

export function isCaughtUp(
  { progress, commitIndex }: { readonly progress: ReadonlyMap<number, MemberProgress>; readonly commitIndex: number },
  id: number,
): boolean {
  const match = progress.get(id)?.match ?? 0
  return match > 0 && match + caughtUpWithin >= commitIndex
}

/** May this voter go without risking the quorum? `reachable` are voters that respond now, the leader among them. */
export function mayRemoveVoter(conf: Pick<ConfState, 'voters'>, reachable: ReadonlySet<number>, raftId: number): boolean {
  const left = conf.voters.filter((id) => id !== raftId)
  const responsive = left.filter((id) => reachable.has(id)).length
  return left.length > 0 && responsive > left.length / 2
}
