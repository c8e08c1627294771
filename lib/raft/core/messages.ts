/**
 * The messages of the Raft core. They travel between peers, or locally between the core and its "storage threads", which are the
 * caller's queues for writing the log and applying entries.
 */
import { APPEND_THREAD, APPLY_THREAD, type Entry, type RaftId, type Snapshot } from './state.js'

/** Message names as in etcd-io/raft. Local messages never cross the network. */
export type MessageType =
  | 'MsgHup'
  | 'MsgBeat'
  | 'MsgProp'
  | 'MsgApp'
  | 'MsgAppResp'
  | 'MsgVote'
  | 'MsgVoteResp'
  | 'MsgSnap'
  | 'MsgHeartbeat'
  | 'MsgHeartbeatResp'
  | 'MsgUnreachable'
  | 'MsgSnapStatus'
  | 'MsgCheckQuorum'
  | 'MsgTransferLeader'
  | 'MsgTimeoutNow'
  | 'MsgReadIndex'
  | 'MsgReadIndexResp'
  | 'MsgPreVote'
  | 'MsgPreVoteResp'
  | 'MsgStorageAppend'
  | 'MsgStorageAppendResp'
  | 'MsgStorageApply'
  | 'MsgStorageApplyResp'
  | 'MsgForgetLeader'

/** One shape for every message: all fields always present, so that every object has the same hidden class. */
export interface Message {
  /** Decides which of the other fields have a meaning. */
  readonly type: MessageType
  /** The receiver. */
  readonly to: RaftId
  /** The sender. */
  readonly from: RaftId
  /** The sender's term. A pre-vote carries the term that it asks about. */
  readonly term: number
  /** The term of the entry at `index`. */
  readonly logTerm: number
  /** A position in the log. In MsgHeartbeatResp: for how long the sender promises not to vote for another leader. */
  readonly index: number
  /** The entries to append, propose, store or apply. */
  readonly entries: readonly Entry[]
  /** A commit index that the receiver may adopt. */
  readonly commit: number
  /** In a message to the storage thread: the vote to store. */
  readonly vote: RaftId
  /** The snapshot to install. */
  readonly snapshot: Snapshot | null
  /** In a response: the request was refused. */
  readonly reject: boolean
  /** After a refused append: the highest index at which the two logs may still match. */
  readonly rejectHint: number
  /** Bytes that belong to the request, such as the id of a read. */
  readonly context: Uint8Array | null
  /** Only in MsgStorageAppend and MsgStorageApply: the messages to deliver once the work is complete. */
  readonly responses: readonly Message[]
}

const NO_ENTRIES: readonly Entry[] = Object.freeze([])
const NO_RESPONSES: readonly Message[] = Object.freeze([])

/** The optional fields of a message. Omitted fields default to zero or empty. */
export type MessageFields = Partial<Omit<Message, 'type' | 'from' | 'to' | 'term'>>

/**
 * The one place where messages are made.
 * @advanced Use `RawNode`, which makes the messages to send. Use this to decode messages in your own transport, or in tests.
 */
export function makeMessage(type: MessageType, from: RaftId, to: RaftId, term: number, fields: MessageFields = {}): Message {
  return {
    type,
    to,
    from,
    term,
    logTerm: fields.logTerm ?? 0,
    index: fields.index ?? 0,
    entries: fields.entries ?? NO_ENTRIES,
    commit: fields.commit ?? 0,
    vote: fields.vote ?? 0,
    snapshot: fields.snapshot ?? null,
    reject: fields.reject ?? false,
    rejectHint: fields.rejectHint ?? 0,
    context: fields.context ?? null,
    responses: fields.responses ?? NO_RESPONSES,
  }
}

const LOCAL: ReadonlySet<MessageType> = new Set<MessageType>([
  'MsgHup',
  'MsgBeat',
  'MsgUnreachable',
  'MsgSnapStatus',
  'MsgCheckQuorum',
  'MsgStorageAppend',
  'MsgStorageAppendResp',
  'MsgStorageApply',
  'MsgStorageApplyResp',
])

const RESPONSES: ReadonlySet<MessageType> = new Set<MessageType>([
  'MsgAppResp',
  'MsgVoteResp',
  'MsgPreVoteResp',
  'MsgHeartbeatResp',
  'MsgReadIndexResp',
  'MsgUnreachable',
  'MsgStorageAppendResp',
  'MsgStorageApplyResp',
])

/** True for message types that may come only from this peer or its storage threads. */
export function isLocalType(type: MessageType): boolean {
  return LOCAL.has(type)
}

/** True for messages that make sense only from a member of the configuration. */
export function isResponseType(type: MessageType): boolean {
  return RESPONSES.has(type)
}

/** True for the addresses of this peer's own log writer and applier. */
export function isStorageThread(id: RaftId): boolean {
  return id === APPEND_THREAD || id === APPLY_THREAD
}

/** True for requests that concern the current leader, whatever its term. */
export function isTermless(type: MessageType): boolean {
  return type === 'MsgProp' || type === 'MsgReadIndex' || type === 'MsgTransferLeader' || type === 'MsgForgetLeader'
}
