/**
 * Decides on the leader which absent or stopping managers lose their Raft vote, and which are removed from the cluster. An
 * ephemeral manager has no data directory, so it cannot return once it has exited. A change of type `l` makes a manager a learner
 * (a non-voter), and `v` makes it a voter.
 */
import type { ConfState } from '../../../raft/core/state.js'
import { type DesiredMember, mayRemoveVoter, type RolesStep } from './roles.js'

/** Fewer voters tolerate no failure, so an absent voter that may return is worth more than a smaller quorum. */
const votersMin = 3

/** One manager as the leader sees it. */
export interface ObservedManager extends DesiredMember {
  readonly isEphemeral: boolean
  /** It sent a message within an election timeout. */
  readonly isResponsive: boolean
  readonly isCaughtUp: boolean
  /** It announced an orderly stop, and has not started again. */
  readonly isStopping: boolean
  /** It has also finished its jobs, and announced its exit. */
  readonly hasStopped: boolean
  /** It has been unresponsive for an election timeout, and has not acknowledged the latest promotion of another manager. */
  readonly missedPromotion: boolean
  /** Its host refuses connections to its port. */
  readonly hasDied: boolean
  /** `long`: for the time after which a voter counts as lost. `day`: for so long that an ephemeral node is forgotten. */
  readonly silence: 'short' | 'long' | 'day'
  /** Live managers that joined after its last message and have replaced no other manager, by Raft id. */
  readonly successors: readonly number[]
}

export interface VotesView {
  /** The leader's Raft id. */
  readonly self: number
  /** The cluster was bootstrapped with `expect: 1`. */
  readonly isSingle: boolean
  readonly conf: ConfState
  /** Includes the leader. */
  readonly managers: readonly ObservedManager[]
  /** See `voterFloor`. */
  readonly floor: number | undefined
  /** The option `managers` is set, so managers beyond that number are standbys. */
  readonly hasStandbys: boolean
}

export type VotesStep =
  | RolesStep
  /** Deletes the record of a manager that has no vote and cannot return. `successor` is the Raft id that replaces it. */
  | { readonly type: 'remove'; readonly member: DesiredMember; readonly successor: number | undefined }

/**
 * The number of voters above which absent managers lose their vote. Undefined if the cluster was bootstrapped without `expect`,
 * the expected number of managers.
 */
export function voterFloor(expect: number | undefined, managers: number | undefined): number | undefined {
  return expect === undefined ? undefined : (managers ?? Math.max(expect, votersMin))
}

/** Whether a single instance and its replacement are the only voters. The one that stays could do nothing with one vote of two. */
export function isSingleHandOver(isSingle: boolean, voters: number): boolean {
  return isSingle && voters === 2
}

/**
 * Whether a new manager may report ready, after which a deploy stops the next instance. It must vote, and any voters that it
 * replaces must have lost their votes.
 * @param dependable The voters that have acknowledged its promotion and are not stopping.
 */
export function isVoteSettled(self: number, voters: readonly number[], floor: number, dependable: readonly number[]): boolean {
  return voters.includes(self) && (voters.length <= floor || voters.every((id) => dependable.includes(id)))
}

/**
 * Plans one step. Every change adds or removes a single voter (thesis §4.1), and leaves a majority that responds.
 * A manager is removed only after it has lost its vote, because a demotion can be undone and a removal cannot.
 */
export function planVotes(view: VotesView): VotesStep | undefined {
  const { conf, managers } = view
  // Another membership change is still in progress.
  if (conf.votersOutgoing.length > 0 || conf.learnersNext.length > 0) return undefined
  const voters = managers.filter(({ raftId }) => conf.voters.includes(raftId))
  const responsive = new Set(voters.filter(({ isResponsive }) => isResponsive).map(({ raftId }) => raftId))
  const mayGo = ({ raftId }: ObservedManager): boolean => mayRemoveVoter(conf, responsive, raftId)
  const heir = voters.find((each) => each.isResponsive && each.isCaughtUp && !each.isStopping)
  const going = [...dispensable(view, voters, mayGo), ...(heir === undefined ? [] : resigning(view, voters))].filter(mayGo)
  const demoted = going.find(({ raftId }) => raftId !== view.self)
  if (demoted !== undefined) return { type: 'change', change: { type: 'l', nodeId: demoted.raftId } }
  // Only the leader is left to demote, which is its successor's job.
  if (going.length > 0 && heir !== undefined) return { type: 'hand-over', to: heir.raftId }
  const standby = standIn(view, voters)
  if (standby !== undefined) return { type: 'change', change: { type: 'v', nodeId: standby.raftId } }
  const isFull = responsive.size >= (view.floor ?? conf.voters.length)
  const forgotten = managers.find((each) => !voters.includes(each) && isForgotten(each, isFull))
  return forgotten && { type: 'remove', member: forgotten, successor: forgotten.successors[0] }
}

/** The voters that may lose their vote, the least useful first. */
function dispensable(
  { conf, floor, hasStandbys }: VotesView,
  voters: readonly ObservedManager[],
  mayGo: (voter: ObservedManager) => boolean,
): readonly ObservedManager[] {
  const stuck = voters.filter((each) => each.isStopping && each.isResponsive && !mayGo(each))
  if (floor !== undefined && conf.voters.length > floor) {
    // If the quorum needs a voter that is about to stop, a silent voter goes first, however short its silence.
    const silent = stuck.length > 0 ? voters.filter(({ isResponsive }) => !isResponsive) : []
    return [
      ...voters.filter((each) => isGone(each) || each.missedPromotion),
      ...voters.filter(({ isStopping }) => isStopping),
      ...silent,
    ]
  }
  const lost = voters.filter((each) => each.isEphemeral && isGone(each))
  // Two voters that can never return would end a cluster of three. Here the floor protects nothing.
  if (stuck.some(({ isEphemeral }) => isEphemeral)) return lost
  if (floor !== undefined || hasStandbys) return []
  return lost.filter(({ successors }) => successors.some((id) => conf.voters.includes(id)))
}

/** The stopping voters that give up their vote even below the floor. */
function resigning({ conf, isSingle }: VotesView, voters: readonly ObservedManager[]): readonly ObservedManager[] {
  const isHandOver = isSingleHandOver(isSingle, conf.voters.length)
  return voters.filter(({ isStopping, isResponsive, isEphemeral }) => isStopping && isResponsive && (isEphemeral || isHandOver))
}

/** A standby that takes the vote of an absent voter, which can then be demoted. */
function standIn(
  { conf, managers, floor, hasStandbys }: VotesView,
  voters: readonly ObservedManager[],
): ObservedManager | undefined {
  if (!hasStandbys || floor !== conf.voters.length || !voters.some((each) => each.isStopping || isGone(each))) return undefined
  return managers.find((each) => conf.learners.includes(each.raftId) && each.isResponsive && each.isCaughtUp && !each.isStopping)
}

/** A crashed manager with a directory gets the full time, because its supervisor is likely to restart it. */
function isGone({ isResponsive, isStopping, isEphemeral, hasDied, silence }: ObservedManager): boolean {
  return !isResponsive && (silence !== 'short' || isStopping || (isEphemeral && hasDied))
}

/** A silent manager that nobody replaced may only be paused or cut off, so it can still return. */
function isForgotten(manager: ObservedManager, isFull: boolean): boolean {
  const { isEphemeral, successors, hasDied, hasStopped, isStopping, silence } = manager
  // A stopping manager may only be busy with its last jobs, which a removal would abort.
  if (!isEphemeral || !isGone({ ...manager, isStopping: hasStopped })) return false
  return successors.length > 0 || silence === 'day' || (isFull && silence === 'long' && (hasDied || isStopping))
}
