/**
 * One simulated server in the Raft lab, an interactive teaching page. As in etcd's Raft, the core (`RawNode`) does no I/O. It
 * asks for disk writes with `MsgStorageAppend`, and for entries to be applied with `MsgStorageApply`. Each of these carries the
 * `responses` to deliver once that work is done.
 */
import type { Random } from '../../base/random.js'
import {
  type ConfState,
  decodeConfChange,
  type Entry,
  isConfChange,
  MemoryStorage,
  type Message,
  RawNode,
  type Snapshot,
} from '../../raft/core/index.js'
import type { LabSettings } from './link.js'
import { raftRules } from './rules.js'

/** One tick is one step of the lab: election timeouts are 400 to 790 ms, and heartbeats leave every 150 ms. */
export const electionTick = 40
const heartbeatTick = 15
export const diskMs = { fast: 10, slow: 300 }

/** A log entry as the lab shows it. */
export interface LogCell {
  readonly term: number
  readonly text: string
  /** The server that this entry removes from the cluster. */
  readonly removes?: number
}

/** A read whose server may respond once it has applied entry `index`. */
export interface ConfirmedRead {
  readonly id: number
  readonly index: number
}

export type LabRole = 'follower' | 'pre-candidate' | 'candidate' | 'leader' | 'learner' | 'joining'

/** An immutable view of one server. Explanations and safety checks compare the views before and after an event. */
export interface ServerView {
  readonly id: number
  readonly role: LabRole
  readonly term: number
  readonly vote: number
  readonly commit: number
  readonly conf: ConfState
  /** The entries from index 1, including those that a snapshot replaced. */
  readonly log: readonly LogCell[]
  readonly applied: readonly LogCell[]
  /** Leader only: the highest index known to be on a majority's disks. */
  readonly majorityIndex: number
  readonly readsServed: number
}

const roles = {
  StateFollower: 'follower',
  StatePreCandidate: 'pre-candidate',
  StateCandidate: 'candidate',
  StateLeader: 'leader',
} as const
const changeLabels = { v: 'voter', l: 'learner', r: 'remove', u: 'update' }
const decoder = new TextDecoder()

/** The shipped Raft core with a simulated disk. Its state machine is the list of applied entries. */
export class LabServer {
  readonly id: number
  readonly #settings: LabSettings
  readonly #random: Random
  power: 'up' | 'paused' | 'crashed' = 'up'
  diskSpeed: keyof typeof diskMs = 'fast'
  disk!: MemoryStorage
  node!: RawNode
  /** Writes that are not durable yet, oldest first. */
  writes: { readonly dueMs: number; readonly write: Message }[] = []
  /** Messages that arrived during a pause. */
  inbox: Message[] = []
  /** The reads that the core has confirmed since the client last looked. */
  readonly confirmedReads: ConfirmedRead[] = []
  #log: readonly LogCell[] = []
  #applied: readonly LogCell[] = []
  #readsServed = 0

  constructor(id: number, settings: LabSettings, random: Random) {
    this.id = id
    this.#settings = settings
    this.#random = random
    this.wipe()
  }

  /** Starts with a disk that holds only the initial configuration. */
  wipe(): void {
    const voters = Array.from({ length: this.#settings.servers }, (_, at) => at + 1)
    const confState = { voters, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
    this.disk = new MemoryStorage({ snapshot: { index: 0, term: 0, confState, data: encodeCells([]) } })
    this.restart()
  }

  restart(): void {
    this.crash()
    this.power = 'up'
  }

  /** Loses everything that is not on the disk. */
  crash(): void {
    const { preVote, checkQuorum, off } = this.#settings
    this.power = 'crashed'
    this.writes = []
    this.inbox = []
    this.node = new RawNode({
      id: this.id,
      storage: this.disk,
      random: this.#random,
      electionTick,
      heartbeatTick,
      preVote,
      checkQuorum,
      asyncStorageWrites: true,
      stepDownOnRemoval: true,
      // One entry in each message, so that a class can follow or drop a single entry.
      maxSizePerMsg: 1,
    })
    // Patch the core for each Raft rule that the student has switched off.
    for (const rule of off) raftRules[rule].override(this.node.raft)
    const { log } = this.node.raft
    this.#applied = cellsOf(this.disk.snapshot())
    this.#log = [...this.#applied, ...log.entriesFrom(log.firstIndex(), Infinity).map(cellOf)]
  }

  view(): ServerView {
    const { term, vote, log, tracker, state } = this.node.raft
    const self = tracker.get(this.id)
    return {
      id: this.id,
      role: self === undefined ? 'joining' : self.isLearner ? 'learner' : roles[state],
      term,
      vote,
      commit: log.committed,
      conf: tracker.conf,
      log: this.#log,
      applied: this.#applied,
      majorityIndex: state === 'StateLeader' ? tracker.committedIndex() : 0,
      readsServed: this.#readsServed,
    }
  }

  /** Carries out what the core decided. Returns the messages that may leave without waiting for the disk. */
  drain(nowMs: number): Message[] {
    const outgoing: Message[] = []
    while (this.node.hasReady()) {
      const { snapshot, entries, messages, readStates } = this.node.ready()
      if (snapshot) this.#log = cellsOf(snapshot)
      if (entries[0]) this.#log = [...this.#log.slice(0, entries[0].index - 1), ...entries.map(cellOf)]
      this.#readsServed += readStates.length
      for (const { index, requestCtx } of readStates) this.confirmedReads.push({ id: Number(decoder.decode(requestCtx)), index })
      for (const message of messages) {
        if (message.type === 'MsgStorageAppend') this.writes.push({ dueMs: nowMs + diskMs[this.diskSpeed], write: message })
        else if (message.type === 'MsgStorageApply') this.#apply(message)
        else outgoing.push(message)
      }
    }
    return outgoing
  }

  /** Makes the due writes durable. Returns the messages that waited for them (thesis §3.8). */
  finishWrites(nowMs: number): Message[] {
    const released: Message[] = []
    while (this.writes[0] !== undefined && this.writes[0].dueMs <= nowMs) {
      const { snapshot, entries, term, vote, commit, responses } = this.writes.shift()!.write
      if (snapshot !== null) {
        this.disk.applySnapshot(snapshot)
        this.#applied = cellsOf(snapshot)
      }
      this.disk.append(entries)
      if (term > 0) this.disk.setHardState({ term, vote, commit })
      released.push(...responses)
    }
    return released
  }

  /** Replaces the applied entries with a snapshot. Returns false if there are none, or a leader's snapshot is being installed. */
  compact(): boolean {
    const { log, tracker } = this.node.raft
    const index = this.#applied.length
    if (index <= this.disk.snapshot().index || log.hasSnapshotPending) return false
    this.disk.setSnapshot({ index, term: this.disk.term(index), confState: tracker.conf, data: encodeCells(this.#applied) })
    this.disk.compact(index)
    return true
  }

  #apply({ entries, responses }: Message): void {
    this.#applied = [...this.#applied, ...entries.map(cellOf)]
    const changes = entries.filter(isConfChange)
    for (const entry of changes) this.node.applyConfChange(decodeConfChange(entry), entry.index)
    for (const response of responses) this.node.step(response)
    // A new member ignores a snapshot whose configuration does not include that member.
    if (changes.length > 0 && this.disk.snapshot().index > 0) this.compact()
  }
}

export function cellOf(entry: Entry): LogCell {
  const { term } = entry
  if (!isConfChange(entry)) return { term, text: decoder.decode(entry.data) || 'no-op' }
  const { changes } = decodeConfChange(entry)
  const text = changes.map(({ type, nodeId }) => `${changeLabels[type]} S${nodeId}`).join()
  const removal = changes.find(({ type }) => type === 'r')
  return { term, text: text || 'no-op', ...(removal && { removes: removal.nodeId }) }
}

export function isWrite({ text }: LogCell): boolean {
  return text.startsWith('x=')
}

/** The length of the longest prefix that two logs share. */
export function commonLength(a: readonly LogCell[], b: readonly LogCell[]): number {
  const differs = a === b ? -1 : a.findIndex((cell, at) => cell.term !== b[at]?.term || cell.text !== b[at].text)
  return differs === -1 ? a.length : differs
}

function encodeCells(cells: readonly LogCell[]): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(cells))
}

function cellsOf(snapshot: Snapshot): LogCell[] {
  return JSON.parse(decoder.decode(snapshot.data)) as LogCell[]
}
