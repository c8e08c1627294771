/** A raft id: a random integer from 1 to 2^48 - 1, never reused (thesis §4.4: a server that lost its log is a new server). */
export type RaftId = number

/** The id that stands for "no leader" or "no vote". */
export const NONE: RaftId = 0
/** Address of the local log writer when storage writes are asynchronous. */
export const APPEND_THREAD: RaftId = -1
/** Address of the local applier when storage writes are asynchronous. */
export const APPLY_THREAD: RaftId = -2

export type EntryType = 'EntryNormal' | 'EntryConfChange' | 'EntryConfChangeV2'

/** One log entry; immutable and shared. `data` is empty for the entry a new leader starts its term with. */
export interface Entry {
  readonly type: EntryType
  readonly term: number
  readonly index: number
  readonly data: Uint8Array
}

/** State that must be durable before any message that depends on it is sent. Always written as one atomic record. */
export interface HardState {
  readonly term: number
  readonly vote: RaftId
  readonly commit: number
}

export type RaftState = 'StateFollower' | 'StatePreCandidate' | 'StateCandidate' | 'StateLeader'

/** Volatile state that is safe to lose on restart. */
export interface SoftState {
  readonly lead: RaftId
  readonly raftState: RaftState
}

/** The group's membership. `votersOutgoing` is empty except in a joint configuration (thesis §4.3). */
export interface ConfState {
  readonly voters: readonly RaftId[]
  readonly votersOutgoing: readonly RaftId[]
  readonly learners: readonly RaftId[]
  readonly learnersNext: readonly RaftId[]
  readonly autoLeave: boolean
}

/** The state machine at `index`, with the configuration that held there. */
export interface Snapshot {
  readonly index: number
  readonly term: number
  readonly confState: ConfState
  readonly data: Uint8Array
}

/** One change: add a voter, add a learner, remove, or only announce an update (`u`). */
export interface ConfChangeSingle {
  readonly type: 'v' | 'l' | 'r' | 'u'
  readonly nodeId: RaftId
}

/** `auto`: joint only when needed, left automatically. `implicit`: joint, left automatically. `explicit`: joint, left by an empty change. */
export interface ConfChange {
  /** True for the old single-change encoding (EntryConfChange). */
  readonly v1?: boolean
  readonly transition?: 'auto' | 'implicit' | 'explicit'
  readonly changes: readonly ConfChangeSingle[]
}

/** A read that may be answered once `index` is applied (thesis §6.4). */
export interface ReadState {
  readonly index: number
  readonly requestCtx: Uint8Array
}

/** The log as the core reads it: synchronous, answered from memory. */
export interface Storage {
  initialState(): { readonly hardState: HardState | null; readonly confState: ConfState }
  firstIndex(): number
  lastIndex(): number
  /** @throws {RaftError} ERR_COMPACTED below firstIndex-1, ERR_UNAVAILABLE above lastIndex */
  term(index: number): number
  /** Entries [lo, hi), at least one, together at most `maxBytes`. */
  entries(lo: number, hi: number, maxBytes: number): readonly Entry[]
  snapshot(): Snapshot
}
