/** The basic data types of the Raft core, named as in etcd/raft. "Thesis" refers to Ongaro's 2014 dissertation on Raft. */

/** A raft id: a random integer from 1 to 2^48 - 1, never reused (thesis §4.4: a server that lost its log is a new server). */
export type RaftId = number

/** The id that stands for "no leader" or "no vote". */
export const NONE: RaftId = 0
/** Address of the local log writer when storage writes are asynchronous. */
export const APPEND_THREAD: RaftId = -1
/** Address of the local applier when storage writes are asynchronous. */
export const APPLY_THREAD: RaftId = -2

/** Tells a command in the log from a change of membership. The names are those of etcd/raft. */
export type EntryType = 'EntryNormal' | 'EntryConfChange' | 'EntryConfChangeV2'

/** One log entry; immutable and shared. `data` is empty for the entry a new leader starts its term with. */
export interface Entry {
  /** Tells a command from a change of members. */
  readonly type: EntryType
  /** The term of the leader that created the entry. */
  readonly term: number
  /** The position in the log, from 1. */
  readonly index: number
  /** The command, or the encoded change of members. */
  readonly data: Uint8Array
}

/** State that must be durable before any message that depends on it is sent. Always written as one atomic record. */
export interface HardState {
  /** The latest term that the peer has seen. */
  readonly term: number
  /** The candidate that got its vote in that term, or `NONE`. */
  readonly vote: RaftId
  /** The highest index that is known to be committed. */
  readonly commit: number
}

/** The role of a core in its present term. The names are those of etcd/raft. */
export type RaftState = 'StateFollower' | 'StatePreCandidate' | 'StateCandidate' | 'StateLeader'

/** Volatile state that is safe to lose on restart. */
export interface SoftState {
  /** The leader, or `NONE` if none is known. */
  readonly lead: RaftId
  /** This peer's role. */
  readonly raftState: RaftState
}

/** The group's membership. `votersOutgoing` is empty except in a joint configuration (thesis §4.3). */
export interface ConfState {
  /** The members that vote. In a joint configuration, those of the new half. */
  readonly voters: readonly RaftId[]
  /** The voters of the old half of a joint configuration. */
  readonly votersOutgoing: readonly RaftId[]
  /** The members that receive entries and do not vote. */
  readonly learners: readonly RaftId[]
  /** Outgoing voters that become learners when the joint configuration ends. */
  readonly learnersNext: readonly RaftId[]
  /** The leader ends the joint configuration by itself. */
  readonly autoLeave: boolean
}

/** The state machine at `index`, with the configuration that held there. */
export interface Snapshot {
  /** The last entry that the snapshot replaces. */
  readonly index: number
  /** The term of that entry. */
  readonly term: number
  /** The members at that entry. */
  readonly confState: ConfState
  /** The core does not read these bytes. */
  readonly data: Uint8Array
}

/** One change: add a voter, add a learner, remove, or only announce an update (`u`). */
export interface ConfChangeSingle {
  /** `v` adds a voter, `l` adds a learner, `r` removes a member, and `u` changes nothing. */
  readonly type: 'v' | 'l' | 'r' | 'u'
  /** The member that changes. */
  readonly nodeId: RaftId
}

/** `auto`: joint only when needed, left automatically. `implicit`: joint, left automatically. `explicit`: joint, left by an empty change. */
export interface ConfChange {
  /** True for the old single-change encoding (EntryConfChange). */
  readonly v1?: boolean
  /** Whether the change passes through a joint configuration. Default 'auto'. */
  readonly transition?: 'auto' | 'implicit' | 'explicit'
  /** The members that change together. */
  readonly changes: readonly ConfChangeSingle[]
}

/** A read that may be answered once `index` is applied (thesis §6.4). */
export interface ReadState {
  /** The entry that must be applied before the read is answered. */
  readonly index: number
  /** The bytes that were given to `readIndex`. */
  readonly requestCtx: Uint8Array
}

/** The log as the core reads it: synchronous, answered from memory. */
export interface Storage {
  /** The stored term, vote, commit index and members, with which the core starts. */
  initialState(): { readonly hardState: HardState | null; readonly confState: ConfState }
  /** The first entry that has not been compacted. */
  firstIndex(): number
  /** The last stored entry. */
  lastIndex(): number
  /**
   * The term of the entry at `index`, from the entry before `firstIndex` on.
   * @throws {RaftError} ERR_COMPACTED below firstIndex-1, ERR_UNAVAILABLE above lastIndex
   */
  term(index: number): number
  /** Entries [lo, hi), at least one, together at most `maxBytes`. */
  entries(lo: number, hi: number, maxBytes: number): readonly Entry[]
  /** The newest snapshot. */
  snapshot(): Snapshot
}
