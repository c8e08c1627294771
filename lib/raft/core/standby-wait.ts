/**
 * Keeps each write of a group with one voter on two disks: the voter commits an entry once a learner has stored it too. This only
 * delays commits, so it cannot harm Raft's safety.
 *
 * A learner counts while it is connected and has everything committed. Commits then do not overtake it, so it goes on counting.
 */
import type { RaftLog } from './log.js'
import type { Tracker } from './membership.js'
import type { ResolvedRaftOptions } from './options.js'
import type { Progress } from './progress.js'

interface Leader {
  readonly options: ResolvedRaftOptions
  readonly log: RaftLog
  readonly tracker: Tracker
  readonly pendingConfIndex: number
}

/** An entry waits for this many election timeouts at most. */
const waitElections = 2

/** True if the learner is connected, and has stored the log up to `index`. */
export function keepsUp({ isLearner, state, match }: Pick<Progress, 'isLearner' | 'state' | 'match'>, index: number): boolean {
  return isLearner && state === 'StateReplicate' && match >= index
}

/** The state of one leader's term. */
export class StandbyWait {
  /** What the leader had stored and committed at each recent tick, the oldest first. */
  readonly #past: { readonly atTick: number; readonly stored: number; readonly committed: number }[] = []
  #ticks = 0
  /** The entries up to this index have waited long enough. */
  #overdueIndex = 0
  /**
   * The commit index of half an election timeout ago. Commits also wait for a learner that has reached it. Under steady writes,
   * the learner would otherwise stay one round trip behind, and never count.
   */
  #recentIndex: number | undefined

  /** Lowers the index that a quorum has stored to the one that may be committed. */
  limit(raft: Leader, index: number): number {
    if (!applies(raft)) return index
    const neededIndex = Math.max(this.#recentIndex ?? raft.log.committed, this.#overdueIndex)
    let copiedIndex: number | undefined
    for (const peer of raft.tracker.members) if (keepsUp(peer, neededIndex)) copiedIndex = Math.max(copiedIndex ?? 0, peer.match)
    // A membership change never waits, because it may be what replaces the learner.
    return Math.min(index, Math.max(copiedIndex ?? index, raft.pendingConfIndex))
  }

  /** Returns true if an entry has waited long enough, so that the commit index may advance. */
  tick(raft: Leader, ticks: number): boolean {
    const past = this.#past
    const { electionTick } = raft.options
    if (!applies(raft)) {
      past.length = 0
      this.#recentIndex = undefined
      return false
    }
    this.#ticks += ticks
    const now = this.#ticks
    const stored = raft.tracker.committedIndex()
    const { committed } = raft.log
    past.push({ atTick: now, stored, committed })
    this.#recentIndex = past.findLast(({ atTick }) => atTick <= now - electionTick / 2)?.committed
    const dueCount = past.findIndex(({ atTick }) => atTick > now - waitElections * electionTick)
    const isOverdue = past.splice(0, dueCount).some((then) => then.stored > committed)
    if (isOverdue) this.#overdueIndex = stored
    return isOverdue
  }
}

function applies({ options, tracker: { conf } }: Leader): boolean {
  return options.waitsForStandby && conf.voters.length === 1 && conf.votersOutgoing.length === 0 && conf.learners.length > 0
}
