/** A manager's graceful shutdown: transferring leadership and giving up its vote or, if it cannot return, leaving Raft. */

import { isOneOf, isSkeinError, messageOf } from '../../../base/errors.js'
import { makeId } from '../../../base/ids.js'
import { pause } from '../../../base/pause.js'
import { legacyNodeText } from '../../../model/legacy-text/nodes.js'
import type { LinkPool } from '../../../overlay/transport/index.js'
import type { CallHead } from '../../../protocol/contract/call.js'
import type { MethodParams } from '../../../protocol/contract/control.js'
import type { Store } from '../../../protocol/store/store.js'
import { votersOf } from '../../../raft/core/membership.js'
import type { MembershipView } from '../../dispatcher/index.js'
import type { FeatureDeps } from '../feature-list.js'
import type { RaftLinks } from '../replica/raft-links.js'
import type { VoteFacts } from './electorate.js'
import type { OwnVote } from './own-vote.js'
import { carryOut, isForStoppingLeader, type MemberDeps, planMembers } from './role-controller.js'
import { awaitsDemotion, awaitsLaterWrite, type StayingManager, type SuccessionView, successorOf } from './succession.js'

export interface DepartureDeps
  extends Pick<FeatureDeps, 'clock' | 'electionMs' | 'features' | 'logger' | 'node' | 'random'>,
    MemberDeps {
  readonly links: Pick<RaftLinks, 'nodeOf'>
  readonly pool: Pick<LinkPool, 'link' | 'observe'>
  readonly membership: Pick<MembershipView, 'member' | 'observe'> | undefined
  readonly store: Pick<Store, 'view' | 'submit'>
  facts(): VoteFacts
  ownVote(): Pick<OwnVote, 'isRecorded' | 'hasResigned' | 'hasVotedInStop' | 'repeatStop'>
  /** The leader, if it is reachable. */
  leaderNode(): string | undefined
  forward(node: string, method: 'nodes.remove', params: MethodParams<'nodes.remove'>, head: CallHead): Promise<unknown>
}

/** Long enough for a learner to catch up, an election and a removal. A supervisor would kill a much slower shutdown. */
const leaveWithinMs = 6_000
/** The same in election timeouts, if that is longer. A leader needs five to give up on a successor that has crashed. */
const leaveWithinElections = 6
/** The longer time for a voter whose exit would stop the managers that stay. */
const neededWithinMs = 25_000
/** How long a manager waits for its own stop to be recorded. */
const recordedWithinMs = 1_000
const attemptMs = 1_000
const recheckMs = 20

/** If this manager leads, transfers leadership so that a planned stop costs no election timeout. Never rejects. */
export async function handOver(deps: DepartureDeps): Promise<void> {
  const { raft, logger } = deps
  const tried = new Set<number>()
  // A transfer drops proposals. A successor that does not know of this stop may hand leadership back, again and again.
  if (mustRecordStopFirst(deps)) await hasRepeatedStop(deps)
  for (;;) {
    const view = viewOf(deps)
    const to = view && successorOf({ ...view, staying: view.staying.filter(({ raftId }) => !tried.has(raftId)) })
    if (to === undefined) return await featuresHandedOver(deps)
    tried.add(to)
    try {
      await unlessGone(deps, to, raft.transferLeadership(to))
    } catch (error) {
      logger.debug({ to, error: messageOf(error) }, 'leadership was not handed over')
    }
  }
}

function mustRecordStopFirst(deps: DepartureDeps): boolean {
  const [view, { hasResigned, isRecorded }] = [viewOf(deps), deps.ownVote()]
  return hasResigned && !isRecorded && view !== undefined && successorOf(view) !== undefined
}

/** Never rejects. */
async function hasRepeatedStop(deps: DepartureDeps): Promise<boolean> {
  try {
    await deps.ownVote().repeatStop()
    return true
  } catch (error) {
    deps.logger.debug({ error: messageOf(error) }, 'the stop was not recorded')
    return false
  }
}

async function featuresHandedOver({ features }: DepartureDeps): Promise<void> {
  for (const feature of features().all) await feature.handedOver?.()
}

/**
 * Transfers leadership, then waits until the leader has taken this manager's vote, if the rule says so. The change needs a majority
 * of the current voters, so managers that stop together must not exit before it. Never rejects.
 */
export async function giveUpVote(deps: DepartureDeps): Promise<void> {
  const { clock } = deps
  const [beganMs, untilMs] = [clock.now(), patience(deps)]
  for (;;) {
    // Another stopping leader may hand over to this manager.
    await handOver(deps)
    // Until the leader knows of the stop, it may give this manager a vote.
    const mayGetVote = !deps.ownVote().isRecorded && deps.leaderNode() !== undefined && clock.now() < beganMs + recordedWithinMs
    const endMs = untilMs()
    if (clock.now() >= endMs) return
    if (!mayGetVote && !mayLoseVote(deps) && (await isDemotionKnown(deps))) return
    await moveVotes(deps, endMs)
    await pause(clock, recheckMs)
  }
}

/** False if the voters may not know yet that this manager has lost its vote. Never rejects. */
async function isDemotionKnown(deps: DepartureDeps): Promise<boolean> {
  const { id: self, conf } = deps.raft.status()
  const isWriteDue = deps.ownVote().hasVotedInStop && awaitsLaterWrite(votersOf(conf), self, stayingManagers(deps))
  return !isWriteDue || (await hasRepeatedStop(deps))
}

/** A stopping leader runs no controllers. If no other voter can lead, it makes the next change of voters itself. Never rejects. */
async function moveVotes(deps: DepartureDeps, endMs: number): Promise<void> {
  const step = viewOf(deps) && planMembers(deps).step
  if (step === undefined || !isForStoppingLeader(step)) return
  try {
    await carryOut(deps, step, { deadlineMs: Math.max(1, endMs - deps.clock.now()) })
  } catch (error) {
    deps.logger.debug({ step, error: messageOf(error) }, 'no other manager votes yet')
  }
}

/** True if the leader is expected to demote this stopping manager, so that it is worth waiting for that. */
export function mayLoseVote(deps: DepartureDeps): boolean {
  return awaitsDemotion(deps.facts(), deps.raft.status().id, stayingManagers(deps), linkedVoters(deps))
}

/** Includes this manager. */
function linkedVoters({ raft, links, pool }: DepartureDeps): number {
  const { id: self, conf } = raft.status()
  return votersOf(conf).filter((id) => id === self || pool.link(links.nodeOf(id) ?? '') !== undefined).length
}

/** Returns a function that gives the time until which this manager waits for a change of the voters. Each election extends it. */
function patience(deps: DepartureDeps): () => number {
  const { clock, raft } = deps
  const withinMs = Math.max(leaveWithinMs, leaveWithinElections * deps.electionMs)
  const latestMs = clock.now() + Math.max(neededWithinMs, 2 * withinMs)
  let [term, termAtMs] = [raft.status().term, clock.now()]
  return () => {
    if (raft.status().term !== term) [term, termAtMs] = [raft.status().term, clock.now()]
    const isNeeded = (linkedVoters(deps) - 1) * 2 <= deps.facts().voters.length && mayLoseVote(deps)
    return isNeeded ? latestMs : Math.min(latestMs, termAtMs + withinMs)
  }
}

/** Removes this manager from Raft and from the cluster's records. Does nothing on the last manager. Never rejects. */
export async function leaveForGood(deps: DepartureDeps): Promise<void> {
  const { clock, logger, node, random, pool } = deps
  const untilMs = patience(deps)
  const requestId = makeId(random)
  let rejection: unknown
  let isRemoved = false
  // The removal usually closes the link before the response arrives. A refused reconnect then confirms the removal.
  const undo = pool.observe((event) => {
    if (event.type === 'missed' && isSkeinError(event.error, 'ERR_SKEIN_REMOVED')) isRemoved = true
  })
  while (!isRemoved && stayingManagers(deps).length > 0) {
    const endMs = untilMs()
    if (clock.now() >= endMs || !(await installSuccessor(deps, endMs))) break
    await featuresHandedOver(deps)
    const leader = deps.leaderNode()
    if (leader !== undefined && leader !== node) {
      try {
        // The leader may have died unnoticed, and this manager may be the next one.
        const head = { requestId, deadlineMs: Math.max(1, Math.min(attemptMs, endMs - clock.now())) }
        await deps.forward(leader, 'nodes.remove', { ref: node, force: true }, head)
        isRemoved = true
      } catch (error) {
        isRemoved ||= isOneOf(error, ['ERR_SKEIN_REMOVED', 'ERR_SKEIN_NOT_FOUND'])
        rejection = error
      }
    }
    if (!isRemoved) await pause(clock, recheckMs)
  }
  undo()
  if (!isRemoved && rejection !== undefined && stayingManagers(deps).length > 0)
    logger.warn(
      { error: messageOf(rejection) },
      `this manager is stopping but could not leave the cluster: ${messageOf(rejection)}`,
    )
}

/**
 * If this manager leads, makes another manager a voter if necessary and transfers leadership. Returns false if none can take over,
 * because the others are standbys that stop too.
 */
async function installSuccessor(deps: DepartureDeps, endMs: number): Promise<boolean> {
  const view = viewOf(deps)
  if (view === undefined) return true
  await recordStopped(deps, endMs).catch((error) => deps.logger.debug({ error: messageOf(error) }, 'the stop was not recorded'))
  await handOver(deps)
  await moveVotes(deps, endMs)
  const voters = votersOf(deps.raft.status().conf)
  return view.staying.some(({ raftId, isStopping }) => !isStopping || voters.includes(raftId))
}

/**
 * Marks this node as down. Its `leave` call is lost if the previous leader stopped too. Without the mark, managers that stop
 * together would pass leadership back and forth.
 */
async function recordStopped({ store, node: id, clock }: DepartureDeps, endMs: number): Promise<void> {
  if (store.view().node(id)?.state === 'down') return
  const ops = [{ op: 'node.status', id, state: 'down', message: legacyNodeText.stopped }] as const
  await store.submit(ops, { by: 'leader', deadlineMs: Math.max(1, endMs - clock.now()) })
}

/** Undefined when this manager does not lead. */
function viewOf(deps: DepartureDeps): SuccessionView | undefined {
  const { role, commitIndex, progress, quorum } = deps.raft.status()
  if (role !== 'leader') return undefined
  return { commitIndex, progress, responsive: new Set(quorum.answering), staying: stayingManagers(deps) }
}

/**
 * The other managers that still run. A peer that is about to exit is normally recorded as `down`. If the leader stops too, only the
 * membership protocol shows that the peer left.
 */
function stayingManagers({ node, managerRecords, pool, membership }: DepartureDeps): readonly StayingManager[] {
  return managerRecords().flatMap(({ id, state, raftId, isStopping, isStalled, process }) => {
    const isHere = state !== 'down' && pool.link(id) !== undefined && membership?.member(id)?.state !== 'left'
    return id !== node && isHere && !isStalled ? [{ raftId, isStopping, startedAtMs: process?.startedAtMs }] : []
  })
}

/** Waits for `done`, but rejects if the member `to` leaves or loses its link first. */
async function unlessGone({ links, pool, membership }: DepartureDeps, to: number, done: Promise<void>): Promise<void> {
  const undo: (() => void)[] = []
  const gone = new Promise<never>((_, reject) => {
    const end = (): void => reject(new Error('it stopped as well'))
    undo.push(
      pool.observe((event) => {
        if (event.type === 'down' && event.node === links.nodeOf(to)) end()
      }),
    )
    const check = (): void => {
      if (membership?.member(links.nodeOf(to) ?? '')?.state === 'left') end()
    }
    if (membership !== undefined) undo.push(membership.observe(check))
    check()
  })
  try {
    await Promise.race([done, gone])
  } finally {
    for (const action of undo) action()
  }
}
