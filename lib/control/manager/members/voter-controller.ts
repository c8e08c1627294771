import type { Clock } from '../../../base/clock.js'
import type { Logger } from '../../../base/logger.js'
import { acceptsMemory } from '../../../model/nodes/in-memory.js'
import type { Node } from '../../../model/nodes/node.js'
import { hasNodeReason } from '../../../model/nodes/node-status.js'
import type { Store } from '../../../protocol/store/store.js'
import {
  type AutopilotView,
  MemberHealthTracker,
  planAutopilot,
  type ResolvedAutopilotOptions,
  resolveAutopilotOptions,
} from '../../../raft/autopilot/index.js'
import type { RaftRunner } from '../../../raft/runner/index.js'
import { downListedMs } from '../controllers/ephemeral-controller.js'
import { isCaughtUp, type RolesStep } from './roles.js'
import { type ObservedManager, planVotes, type VotesStep } from './votes.js'

export interface VoterControllerDeps {
  readonly clock: Clock
  readonly logger: Pick<Logger, 'warn'>
  readonly store: Pick<Store, 'view' | 'time'>
  readonly raft: Pick<RaftRunner, 'status' | 'heardAtMs'>
  /** The option `managers`: how many managers should vote. Undefined means all. */
  readonly votersWanted: number | undefined
  readonly electionMs: number
  /**
   * The number of voters above which absent managers lose their vote. Undefined without the `expect` option, which says how many
   * managers the cluster should have.
   */
  floor(): number | undefined
  /** Whether this leader is stopping. Just after a restart, its record still describes the previous process. */
  isStopping(): boolean
}

export interface VoterCheck {
  readonly step: VotesStep | undefined
  /** Managers that must not get a vote now, by Raft id. */
  readonly absent: ReadonlySet<number>
  /** The delay until the next check. */
  readonly againMs: number
}

export type ManagerRecord = Node & { readonly raftId: number }

/** In election timeouts: how long a standby must be caught up before it votes, and a voter silent before it counts as lost. */
const stableElections = 2
const deadElections = 30

/**
 * Tracks on the leader which managers are responsive, stopping or gone, and proposes the next change of voters to
 * `roleController`. A standby is a manager that receives the log without voting. An ephemeral manager has no data directory. A
 * change of type `v` gives a manager a vote, and `l` takes it away.
 */
export class VoterController {
  readonly #deps: VoterControllerDeps
  readonly #options: ResolvedAutopilotOptions
  readonly #health: MemberHealthTracker
  /** By Raft id: when this leader first checked the manager. */
  readonly #knownSinceMs = new Map<number, number>()
  /** By Raft id of a new manager: the manager that it replaced. */
  readonly #replaced = new Map<number, number>()
  #voters: readonly number[] | undefined
  #hasWarned = false
  /** An index at or after the latest promotion, and when this leader noticed it. */
  #promotion: { readonly index: number; readonly atMs: number } | undefined

  constructor(deps: VoterControllerDeps) {
    this.#deps = deps
    const { votersWanted: voters = 1, electionMs } = deps
    const times = { stableMs: stableElections * electionMs, deadMs: deadElections * electionMs }
    this.#options = resolveAutopilotOptions({ voters, ...times }, electionMs)
    this.#health = new MemberHealthTracker({ lagEntriesMax: this.#options.lagEntriesMax, lateMs: electionMs })
  }

  /** Undefined if votes do not depend on presence, so that an idle leader needs no timer. */
  check(records: readonly ManagerRecord[]): VoterCheck | undefined {
    const { clock, raft, store, votersWanted, electionMs } = this.#deps
    const floor = this.#deps.floor()
    const isFixed = floor === undefined && votersWanted === undefined && !records.some(({ isEphemeral }) => isEphemeral)
    if (isFixed || records.length < 2) return undefined
    const status = raft.status()
    const health = this.#health.update({ ...status, self: status.id, heardAtMs: (id) => raft.heardAtMs(id) }, clock.now())
    this.#recordPromotion(records, status)
    const isSingle = store.view().cluster?.expect === 1
    const managers = this.#observedManagers(records, health, status)
    const absent = new Set(managers.filter((each) => each.isStopping || !each.isResponsive).map(({ raftId }) => raftId))
    const step =
      planVotes({ self: status.id, isSingle, conf: status.conf, managers, floor, hasStandbys: votersWanted !== undefined }) ??
      this.#planStandbys(health, absent)
    if (step?.type === 'remove' && step.successor !== undefined) this.#replaced.set(step.successor, step.member.raftId)
    if (step?.type === 'change' && step.change.type === 'l') this.#warnOfMemory(records, status.conf.voters, step.change.nodeId)
    return { step, absent, againMs: Math.max(1, Math.floor(electionMs / 4)) }
  }

  /** Warns, once in a term, if the demoted manager is the last voter with a directory. */
  #warnOfMemory(records: readonly ManagerRecord[], voterIds: readonly number[], demoted: number): void {
    const voters = records.filter(({ raftId }) => voterIds.includes(raftId))
    const [last, other] = voters.filter(({ isEphemeral }) => !isEphemeral)
    if (this.#hasWarned || last?.raftId !== demoted || other !== undefined || voters.some(acceptsMemory)) return
    this.#hasWarned = true
    this.#deps.logger.warn(
      { node: last.name },
      'the last voter with a directory hands over to managers without one, so a crash loses all later writes; start a manager with a dir',
    )
  }

  #recordPromotion(records: readonly ManagerRecord[], { conf, commitIndex }: ReturnType<RaftRunner['status']>): void {
    const { clock, store } = this.#deps
    // The previous leader may have promoted a recent manager without finishing the demotions.
    const isOld = ({ createdAtMs }: ManagerRecord): boolean => store.time.now() - createdAtMs > this.#options.deadMs
    const known = this.#voters ?? records.filter(isOld).map(({ raftId }) => raftId)
    if (conf.voters.some((id) => !known.includes(id))) this.#promotion = { index: commitIndex, atMs: clock.now() }
    this.#voters = conf.voters
  }

  /** Keeps the number of voters that `managers` asks for. A lost voter becomes a standby. */
  #planStandbys(health: AutopilotView, absent: ReadonlySet<number>): RolesStep | undefined {
    if (this.#deps.votersWanted === undefined) return undefined
    const learners = health.conf.learners.filter((id) => !absent.has(id))
    const { step } = planAutopilot({ ...health, conf: { ...health.conf, learners } }, this.#deps.clock.now(), this.#options)
    return step && { type: 'change', change: { type: step.act === 'promote' ? 'v' : 'l', nodeId: step.id } }
  }

  #observedManagers(
    records: readonly ManagerRecord[],
    health: AutopilotView,
    status: ReturnType<RaftRunner['status']>,
  ): readonly ObservedManager[] {
    const { clock, store, raft, electionMs } = this.#deps
    const [nowMs, storeMs] = [clock.now(), store.time.now()]
    // One election timeout after a promotion, every voter should have the log up to this index.
    const dueIndex = this.#promotion !== undefined && nowMs - this.#promotion.atMs > electionMs ? this.#promotion.index : 0
    const seen = records.map((record) => {
      const { id: node, raftId, state, createdAtMs } = record
      if (!this.#knownSinceMs.has(raftId)) this.#knownSinceMs.set(raftId, nowMs)
      const heardMs = raft.heardAtMs(raftId) ?? Number.NEGATIVE_INFINITY
      const isSelf = raftId === status.id
      // Leaves out the time during which this leader was stalled.
      const silentMs = nowMs - (health.members.get(raftId)?.heardAtMs ?? nowMs)
      const hasStopped = state === 'down' && hasNodeReason(record, 'stopped', 'stopped-keeping-tasks', 'left')
      const hasDied = state === 'down' && hasNodeReason(record, 'died', 'died-earlier')
      // The node's record also covers downtime from before this term.
      const downMs = state === 'down' && silentMs > electionMs ? storeMs - record.stateAtMs : 0
      return {
        node,
        raftId,
        isEphemeral: record.isEphemeral === true,
        isResponsive:
          isSelf || (!record.isStalled && (nowMs - heardMs <= electionMs || status.quorum.answering.includes(raftId))),
        isCaughtUp: isSelf || isCaughtUp(status, raftId),
        // A leader hands over only once its own flag is committed. Otherwise stopping managers would keep electing each other.
        isStopping: isSelf ? record.isStopping === true && this.#deps.isStopping() : hasStopped || record.isStopping === true,
        // A voter with a slow disk still responds. Demoting it would only lead to its next promotion.
        missedPromotion: silentMs > electionMs && (status.progress.get(raftId)?.match ?? 0) < dueIndex,
        hasStopped,
        hasDied,
        // A manager counts as gone only after this leader has waited an election timeout for it, even if it is recorded as down.
        isOverdue: silentMs > electionMs,
        absentMs: Math.max(silentMs, downMs),
        joinedAgoMs: storeMs - createdAtMs,
        heardAgoMs: Math.max(downMs, nowMs - Math.max(heardMs, this.#knownSinceMs.get(raftId) ?? nowMs)),
      }
    })
    const live = seen.filter((each) => each.isResponsive && each.isCaughtUp && !each.isStopping)
    return seen.map(({ absentMs, heardAgoMs, isOverdue, joinedAgoMs: _, ...manager }) => {
      const isFree = (id: number): boolean => (this.#replaced.get(id) ?? manager.raftId) === manager.raftId
      // A live manager can replace an absent one if it joined after that one's last message, and has replaced no other.
      const successors = live.filter(({ raftId, joinedAgoMs }) => isOverdue && joinedAgoMs < heardAgoMs && isFree(raftId))
      const silence = absentMs >= downListedMs ? 'day' : absentMs >= this.#options.deadMs ? 'long' : 'short'
      return { ...manager, silence, successors: successors.map(({ raftId }) => raftId) }
    })
  }
}
