/** A manager's graceful shutdown: transferring leadership and giving up its vote or, if it cannot return, leaving Raft. */

import { isOneOf, isSkeinError, messageOf } from '../../../base/errors.js'
import { makeId } from '../../../base/ids.js'
import { pause } from '../../../base/pause.js'
import { legacyNodeText } from '../../../model/legacy-text/nodes.js'
import { nodeLacks } from '../../../model/level.js'
import type { LinkPool } from '../../../overlay/transport/index.js'
import type { CallHead } from '../../../protocol/contract/call.js'
import type { MethodParams } from '../../../protocol/contract/control.js'
import type { Store } from '../../../protocol/store/store.js'
import type { RaftRunner } from '../../../raft/runner/index.js'
import type { MembershipView } from '../../dispatcher/index.js'
import type { FeatureDeps } from '../feature-list.js'
import type { RaftLinks } from '../replica/raft-links.js'
import { isCaughtUp } from './roles.js'
import { awaitsDemotion, planSuccession, type SuccessionView, successorOf } from './succession.js'

export interface DepartureDeps extends Pick<FeatureDeps, 'clock' | 'features' | 'logger' | 'node' | 'random'> {
  readonly raft: Pick<RaftRunner, 'status' | 'transferLeadership' | 'changeConf'>
  readonly links: Pick<RaftLinks, 'nodeOf'>
  readonly pool: Pick<LinkPool, 'link' | 'observe'>
  readonly membership: Pick<MembershipView, 'member' | 'observe'> | undefined
  readonly store: Pick<Store, 'view' | 'submit'>
  /** The leader, if it is reachable. */
  leaderNode(): string | undefined
  forward(node: string, method: 'nodes.remove', params: MethodParams<'nodes.remove'>, head: CallHead): Promise<unknown>
}

/** Long enough for a learner to catch up, an election and a removal. A supervisor would kill a much slower shutdown. */
const leaveWithinMs = 6_000
const recheckMs = 50

/** If this manager leads, transfers leadership so that a planned stop costs no election timeout. Never rejects. */
export async function handOver(deps: DepartureDeps): Promise<void> {
  const { raft, logger } = deps
  const tried = new Set<number>()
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

async function featuresHandedOver({ features }: DepartureDeps): Promise<void> {
  for (const feature of features().all) await feature.handedOver?.()
}

/**
 * Transfers leadership, then waits until the leader has demoted this manager to a non-voter. The change needs a majority of the
 * current voters, so managers that stop together must not exit before it. Never rejects.
 * @param floor The minimum number of voters. If undefined, this manager keeps its vote.
 */
export async function giveUpVote(deps: DepartureDeps, floor: number | undefined): Promise<void> {
  const { clock } = deps
  const endMs = clock.now() + leaveWithinMs
  for (;;) {
    // Another stopping leader may hand over to this manager.
    await handOver(deps)
    if (floor === undefined || clock.now() >= endMs || !mayLoseVote(deps, floor)) return
    await promoteStandby(deps, endMs)
    await pause(clock, recheckMs)
  }
}

/** If this manager leads and all other voters are stopping too, gives a vote to a manager that stays. Never rejects. */
async function promoteStandby(deps: DepartureDeps, endMs: number): Promise<void> {
  const view = viewOf(deps)
  if (view === undefined || successorOf(view) !== undefined) return
  const standby = view.staying.find(({ raftId }) => view.conf.learners.includes(raftId) && isCaughtUp(view, raftId))
  if (standby === undefined) return
  try {
    await deps.raft.changeConf({ changes: [{ type: 'v', nodeId: standby.raftId }] }, { deadlineMs: endMs - deps.clock.now() })
  } catch (error) {
    deps.logger.debug({ error: messageOf(error) }, 'no other manager votes yet')
  }
}

/** True if the leader is expected to demote this stopping manager, so that it is worth waiting for that. */
export function mayLoseVote(deps: DepartureDeps, floor: number): boolean {
  const { raft, links, pool, store } = deps
  const { id: self, conf } = raft.status()
  const staying = stayingManagers(deps)
  const linked = conf.voters.filter((id) => id === self || pool.link(links.nodeOf(id) ?? '') !== undefined)
  const leader = store.view().node(deps.leaderNode() ?? '')
  if (leader && nodeLacks(leader, 'demotionOnStop')) return false
  const isSingle = !(leader && nodeLacks(leader, 'earlyResignation')) && store.view().cluster?.expect === 1
  return awaitsDemotion({ self, conf, staying, linked: linked.length, floor, isSingle })
}

/** Removes this manager from Raft and from the cluster's records. Does nothing on the last manager. Never rejects. */
export async function leaveForGood(deps: DepartureDeps): Promise<void> {
  const { clock, logger, node, random, pool } = deps
  const endMs = clock.now() + leaveWithinMs
  const requestId = makeId(random)
  let rejection: unknown
  let isRemoved = false
  // The removal usually closes the link before the response arrives. A refused reconnect then confirms the removal.
  const undo = pool.observe((event) => {
    if (event.type === 'missed' && isSkeinError(event.error, 'ERR_SKEIN_REMOVED')) isRemoved = true
  })
  while (!isRemoved && clock.now() < endMs && stayingManagers(deps).length > 0) {
    await installSuccessor(deps, endMs)
    await featuresHandedOver(deps)
    const leader = deps.leaderNode()
    if (leader !== undefined && leader !== node) {
      try {
        const head = { requestId, deadlineMs: Math.max(1, endMs - clock.now()) }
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

/** If this manager leads, makes another manager a voter if necessary and transfers leadership. Gives up at `endMs`. */
async function installSuccessor(deps: DepartureDeps, endMs: number): Promise<void> {
  const { clock, raft, logger } = deps
  while (clock.now() < endMs) {
    const view = viewOf(deps)
    if (view === undefined || view.staying.length === 0) return
    const step = planSuccession(view)
    try {
      await recordStopped(deps, endMs)
      if (step?.type === 'hand-over') return await handOver(deps)
      if (step !== undefined) await raft.changeConf({ changes: [step.change] }, { deadlineMs: endMs - clock.now() })
    } catch (error) {
      logger.debug({ step, error: messageOf(error) }, 'no other manager votes yet')
    }
    await pause(clock, recheckMs)
  }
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
  const { id: self, role, conf, commitIndex, progress, quorum } = deps.raft.status()
  if (role !== 'leader') return undefined
  return { self, conf, commitIndex, progress, responsive: new Set(quorum.answering), staying: stayingManagers(deps) }
}

/**
 * The other managers that still run. A peer that is about to exit is normally recorded as `down`. If the leader stops too, only the
 * membership protocol shows that the peer left.
 */
function stayingManagers({ node, store, pool, membership }: DepartureDeps): SuccessionView['staying'] {
  return [...store.view().nodes()].flatMap(({ id, role, state, raftId, isStopping, isStalled }) => {
    const isHere = state !== 'down' && pool.link(id) !== undefined && membership?.member(id)?.state !== 'left'
    const stays = role === 'manager' && id !== node && isHere && !isStalled
    return stays && raftId !== undefined ? [{ node: id, raftId, isStopping }] : []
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
