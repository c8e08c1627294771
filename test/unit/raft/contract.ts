/** Exposes the Raft core under the names that etcd's interaction scripts and test tables expect. It adds no protocol logic. */
import {
  type ConfChangeSingle,
  type ConfState,
  RawNode as Core,
  type RaftId,
  type RaftOptions,
} from '../../../lib/raft/core/index.js'
import { changeSimply, enterJoint, leaveJoint, Tracker as MemberTracker } from '../../../lib/raft/core/membership.js'
import type { Progress } from '../../../lib/raft/core/progress.js'
import { JointConfig, type VoteResult } from '../../../lib/raft/core/quorum.js'

export {
  APPEND_THREAD,
  APPLY_THREAD,
  decodeConfChange as decodeCC,
  ErrCompacted,
  ErrUnavailable,
  limitSize,
} from '../../../lib/raft/core/index.js'

/** A core whose elections are etcd's, message for message. */
export class RawNode extends Core {
  constructor(options: RaftOptions) {
    super({ ...options, electionsAsInEtcd: true })
  }
}

/** A joint quorum, which needs a majority of both the incoming and the outgoing voters. */
export class Joint {
  readonly #config: JointConfig
  constructor(incoming: Iterable<RaftId>, outgoing: Iterable<RaftId> = []) {
    this.#config = new JointConfig(incoming, outgoing)
  }

  /** Infinity if both voter sets are empty. A voter missing from `acked` has acknowledged nothing. */
  commit(acked: ReadonlyMap<RaftId, number>): number {
    return this.#config.committedIndex({ ackedIndex: (id) => acked.get(id) ?? 0 })
  }

  vote(votes: ReadonlyMap<RaftId, boolean>): VoteResult {
    return this.#config.voteResult(votes)
  }
}

/** A configuration with its members' progress. In-flight messages are unlimited by default. */
export class Tracker extends MemberTracker {
  constructor(maxMessages = Number.MAX_SAFE_INTEGER, maxBytes = 0) {
    super({ maxMessages, maxBytes: maxBytes === 0 ? Number.POSITIVE_INFINITY : maxBytes })
  }

  /** An alias of `conf` for the test tables. */
  get config(): ConfState {
    return this.conf
  }

  /** The members by ascending id. */
  get progress(): ReadonlyMap<RaftId, Progress> {
    return new Map(this.members.map((member) => [member.id, member]))
  }
}

/** Computes membership changes. Each method returns the next configuration without adopting it, or throws. */
export class Changer {
  readonly tracker: MemberTracker
  /** The index at which new members are first probed. The test tables increment it. */
  lastIndex: number
  constructor(tracker: MemberTracker, lastIndex = 0) {
    this.tracker = tracker
    this.lastIndex = lastIndex
  }

  simple(changes: readonly ConfChangeSingle[]): ConfState {
    return changeSimply(this.tracker.conf, changes)
  }

  enterJoint(autoLeave: boolean, changes: readonly ConfChangeSingle[]): ConfState {
    return enterJoint(this.tracker.conf, changes, { autoLeave })
  }

  leaveJoint(): ConfState {
    return leaveJoint(this.tracker.conf)
  }
}

/** Makes a tracker, or a changer's tracker, adopt a configuration. New members are first probed at `lastIndex`. */
export function setTrk(of: MemberTracker | Changer, conf: ConfState, lastIndex?: number): void {
  if (of instanceof Changer) of.tracker.adopt(conf, lastIndex ?? of.lastIndex)
  else of.adopt(conf, lastIndex ?? 0)
}
