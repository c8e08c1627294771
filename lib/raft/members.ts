/**
 * Runs on the Raft leader. Turns a request to add, promote, demote or remove a member into a single configuration change, or
 * refuses it if the group could lose its quorum. Pure.
 */
import { type ConfChangeReason, SkeinError } from '../base/errors.js'
import type { ConfChangeSingle, ConfState, ProgressStatus, RaftId } from './core/index.js'

export type MemberAction = 'addVoter' | 'addLearner' | 'promote' | 'demote' | 'remove'

export interface MembersView {
  /** The leader that handles the request. */
  readonly self: RaftId
  readonly conf: ConfState
  readonly progress: ReadonlyMap<RaftId, Pick<ProgressStatus, 'state'>>
  /** Counts how many of `voters` have responded recently. */
  reachable(voters: readonly RaftId[]): number
}

export function isRaftId(id: unknown): id is RaftId {
  return typeof id === 'number' && Number.isSafeInteger(id) && id >= 1 && id < 2 ** 48
}

/**
 * The change to propose; undefined if the membership is already as requested.
 * @throws {SkeinError} ERR_SKEIN_CONF_CHANGE (a change is under way, or the quorum would be lost), ERR_SKEIN_NOT_FOUND (no such
 * member)
 * @see Ongaro 2014 §4.2: a newcomer that must catch up is a learner first
 */
export function planMember(action: MemberAction, id: RaftId, view: MembersView): ConfChangeSingle | undefined {
  const { conf } = view
  if (conf.votersOutgoing.length > 0)
    throw rejection(action, id, 'in-progress', 'another change of members is under way; wait until it is done')
  const [isVoter, isLearner] = [conf.voters.includes(id), conf.learners.includes(id)]
  // In the result, `v` makes the member a voter, `l` makes it a learner (which does not vote), and `r` removes it.
  switch (action) {
    case 'addVoter':
      if (isVoter) return undefined
      if (isLearner) return planMember('promote', id, view)
      rejectLargerQuorum(id, view)
      return { type: 'v', nodeId: id }
    case 'addLearner':
      if (isLearner) return undefined
      if (isVoter) throw rejection(action, id, 'invalid', 'it is a voter; demote it instead')
      return { type: 'l', nodeId: id }
    case 'promote':
      if (isVoter) return undefined
      requireMember(id, isLearner)
      rejectIfBehind(id, view)
      return { type: 'v', nodeId: id }
    case 'demote':
      if (isLearner) return undefined
      requireMember(id, isVoter)
      rejectLostQuorum(action, id, view)
      return { type: 'l', nodeId: id }
    case 'remove':
      requireMember(id, isVoter || isLearner)
      if (isVoter) rejectLostQuorum(action, id, view)
      return { type: 'r', nodeId: id }
  }
}

function requireMember(id: RaftId, isMember: boolean): void {
  if (isMember) return
  throw new SkeinError('ERR_SKEIN_NOT_FOUND', `raft id ${id} is not a member; see status().conf`, {
    kind: 'member',
    ref: String(id),
  })
}

/** A learner that still lacks entries, or does not respond, would only make the quorum larger. */
function rejectIfBehind(id: RaftId, { progress, reachable }: MembersView): void {
  if (progress.get(id)?.state === 'StateReplicate' && reachable([id]) === 1) return
  throw rejection(
    'promote',
    id,
    'catching-up',
    'it has not caught up, or does not respond; wait until status().progress shows it in StateReplicate',
  )
}

/** The new voter may never respond. If the quorum depended on it, the group could block forever. */
function rejectLargerQuorum(id: RaftId, { conf, reachable }: MembersView): void {
  const [responsive, wanted] = [reachable(conf.voters), conf.voters.length + 1]
  if (responsive * 2 > wanted) return
  const reason = `only ${responsive} of the then ${wanted} voters would respond until it has caught up, which is not a majority; addLearner() it first and promote() it later, or remove a dead one`
  throw rejection('addVoter', id, 'quorum-at-risk', reason)
}

function rejectLostQuorum(action: MemberAction, id: RaftId, { self, conf, reachable }: MembersView): void {
  const left = conf.voters.filter((voter) => voter !== id)
  if (left.length === 0) throw rejection(action, id, 'quorum-at-risk', 'it is the only voter; add another one first')
  const responsive = reachable(left)
  if (action === 'remove' && id === self) rejectUnsafeSelfRemoval(id, responsive, conf.voters.length)
  if (responsive * 2 > left.length) return
  throw rejection(
    action,
    id,
    'quorum-at-risk',
    `of the ${left.length} voters left only ${responsive} would respond, which is not a majority; start them, or remove a dead one`,
  )
}

/**
 * A leader that removes itself may stop before the others learn of the commit. They must then be able to elect a leader under the
 * old configuration.
 */
function rejectUnsafeSelfRemoval(id: RaftId, responsive: number, voters: number): void {
  if (responsive * 2 > voters) return
  const reason = `it leads, and the ${responsive} other voters that answer could not elect another leader if they never heard of this; transferLeadership() first, then ask that one`
  throw rejection('remove', id, 'quorum-at-risk', reason)
}

function rejection(
  action: MemberAction,
  id: RaftId,
  reason: ConfChangeReason,
  explanation: string,
): SkeinError<'ERR_SKEIN_CONF_CHANGE'> {
  return new SkeinError('ERR_SKEIN_CONF_CHANGE', `${action} ${id}: ${explanation}`, {
    what: `${action} ${id}: ${explanation}`,
    reason,
  })
}
