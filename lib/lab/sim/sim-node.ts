/**
 * One node in the deterministic Raft simulator. Its core is the Raft algorithm without I/O, like etcd's RawNode. The core outputs
 * Readys: batches of state to persist, messages to send and entries to apply. The node carries them out and reports each step to
 * the invariant checker.
 */
import { assert } from '../../base/assert.js'
import { type Random, randomBelow } from '../../base/random.js'
import { decodeConfChange } from '../../raft/core/conf-change.js'
import { isRaftError } from '../../raft/core/errors.js'
import { checkInvariants } from '../../raft/core/invariants.js'
import type { Message } from '../../raft/core/messages.js'
import { RawNode } from '../../raft/core/raw-node.js'
import type { Ready } from '../../raft/core/ready.js'
import { APPEND_THREAD, APPLY_THREAD, type ConfState, type Entry, type RaftId, type Snapshot } from '../../raft/core/state.js'
import { Succession } from '../../raft/core/succession.js'
import { configText, membersOf } from './configurations.js'
import type { NodeView } from './node-view.js'
import { SimClock } from './sim-clock.js'
import type { SimContext, SimCore, SimCoreConfig } from './sim-context.js'
import { type Damage, type DiskWrite, SimDisk } from './sim-disk.js'
import { randomStreamFor, TICK } from './sim-plan.js'
import { describeMessage } from './trace.js'

/** The state machine: a hash of all applied entries, and the membership at the applied index. A crash loses it. */
interface App {
  applied: number
  appliedTerm: number
  hash: number
  config: ConfState
}

/** Each node owns this many random streams: one for the node, and one for each start of its core. */
const STREAMS_PER_NODE = 1_000
const READIES_MAX = 10_000
/** Faults use a separate random stream, so that disabling them does not change the node's other choices. */
const FAULT_STREAM_OFFSET = 999
/** Time units after which a deliberately faulty node treats an unsynced write as durable. */
const FALSE_SYNC_AFTER = 60
/** Time units between the campaigns of a dead leader's possible successors. */
const STAGGER = 8
/** Time units between a failed sync and the restart. */
const RESTART_PAUSE = 50

/**
 * Runs one core against the simulated disk and network, with a real runner's ordering rules. State is durable before the
 * responses that depend on it are sent. A snapshot precedes entries, and entries covered by a snapshot are never applied.
 */
export class SimNode {
  readonly id: RaftId
  readonly disk: SimDisk
  /** The invariant checker's record of this node. */
  readonly view: NodeView
  /** The node's events are deferred until this time. */
  pausedUntil = 0
  readonly #sim: SimContext
  readonly #random: Random
  #incarnation = 0
  #core: SimCore | undefined
  /** Decides in which order the followers campaign after their leader is reported dead. */
  #succession: Succession | undefined
  #app: App
  #applyQueue: Message[] = []
  /** Responses waiting for a write to become durable. */
  readonly #pendingResponses = new Set<readonly Message[]>()
  #isFlushDue = false
  #crashesOnNextReady = false
  /** The length of this node's tick in time units, including its clock skew. */
  #tickLength: number
  readonly #clock: SimClock
  /** Lease reads waiting for their read index to be applied. */
  #leaseReads: { readonly request: number; readonly index: number }[] = []
  /** The index of the snapshot that is being written to disk, or 0. Entries up to it are no longer applied. */
  #restoringIndex = 0

  constructor(id: RaftId, sim: SimContext, boot: Snapshot | undefined) {
    this.id = id
    this.#sim = sim
    this.#random = randomStreamFor(sim.plan.seed, STREAMS_PER_NODE * id)
    const faults = randomStreamFor(sim.plan.seed, STREAMS_PER_NODE * id + FAULT_STREAM_OFFSET)
    this.disk = new SimDisk(sim.plan.disk, this.#random, faults)
    const tickLength = TICK * (1 + (faults() * 2 - 1) * sim.plan.skewMax)
    this.#tickLength = sim.hooks.tickLength?.(tickLength, id) ?? tickLength
    this.#clock = new SimClock(TICK / this.#tickLength, sim.now)
    if (boot !== undefined) {
      this.disk.writeNow({
        hardState: { term: boot.term, vote: 0, commit: boot.index },
        snapshot: boot,
        entries: [],
        responses: [],
      })
    }
    this.view = sim.checks.watch(id, this.disk)
    this.#app = appOf(this.disk.storage.snapshot())
  }

  get isUp(): boolean {
    return this.#core !== undefined
  }
  get incarnation(): number {
    return this.#incarnation
  }
  get applied(): number {
    return this.#app.applied
  }
  get config(): ConfState {
    return this.#app.config
  }
  /** True once the node has found its log damaged. The node never runs again, and its id is never reused. */
  get isRetired(): boolean {
    return this.view.isRetired
  }
  get leader(): RaftId {
    return this.#core?.basicStatus().lead ?? 0
  }

  /** Starts or restarts the node from its durable state. */
  start(): void {
    assert(this.#core === undefined, 'only a stopped node starts')
    assert(!this.isRetired, 'a node that lost its log stays away')
    const { hooks, plan } = this.#sim
    const storage = this.disk.storage
    this.#incarnation++
    this.#app = appOf(storage.snapshot())
    this.view.restart()
    const random = randomStreamFor(plan.seed, STREAMS_PER_NODE * this.id + this.#incarnation)
    const createCore = hooks.createCore ?? ((config: SimCoreConfig) => new RawNode(config))
    this.#core = createCore({ ...plan.core, id: this.id, storage, applied: this.#app.applied, random })
    this.#succession = new Succession(this.#core)
    this.#sim.after(this.#random() * 10, { type: 'tick', node: this.id, incarnation: this.#incarnation })
    this.#flush(this.#core)
  }

  crash(): void {
    const { hooks } = this.#sim
    this.#core = undefined
    this.#applyQueue = []
    this.#leaseReads = []
    this.#pendingResponses.clear()
    this.#isFlushDue = false
    this.#crashesOnNextReady = false
    this.#restoringIndex = 0
    this.disk.crash((start) => hooks.found?.(start, this.id) ?? start)
    this.view.crash()
    this.#sim.died(this.id)
  }

  /** Retires the node because of log damage. Returns false if a test hook accepts the damaged log instead. */
  retire(damage: Damage): boolean {
    let isRead = false
    this.disk.rewrite((start) => {
      const read = this.#sim.hooks.readDamaged?.(start, damage, this.id)
      isRead = read !== undefined
      return read ?? start
    })
    if (!isRead) this.#sim.checks.retires(this.view)
    return !isRead
  }

  /** Resumes the node and processes the missed ticks before any queued message. */
  wake(ticks: number): void {
    this.pausedUntil = 0
    for (let count = 0; count < ticks; count++) this.drive((core) => core.tick())
  }

  /** Pauses the node. `machine` also stops its monotonic clock. */
  pause(until: number, what: 'process' | 'machine'): void {
    this.pausedUntil = until
    if (what === 'machine') this.#clock.suspend(this.#sim.now, until)
  }

  /**
   * Reads under the leader's lease, the period in which no other leader can be elected. Without a lease, falls back to ReadIndex,
   * which confirms the leadership with a quorum.
   */
  readByLease(request: number): void {
    const core = this.#core
    if (core === undefined) return
    const index = core.leaseIndex(this.#clock.at(this.#sim.now))
    if (index === undefined) this.drive(() => core.readIndex(numberToBytes(request, 4)))
    else {
      this.#leaseReads.push({ request, index })
      this.#serveLeaseReads(core)
      this.#flushNowOrLater(core)
    }
  }

  /** Handles a report that another node's process is dead. */
  refused(by: RaftId): void {
    if (this.#sim.hooks.evidence === 'ignored') return
    this.drive(() => {
      const rank = this.#succession?.dead(by)
      if (rank === undefined) return
      this.#sim.after(rank * STAGGER, { type: 'turn', node: this.id, incarnation: this.#incarnation })
    })
  }

  /** Called when it is this node's turn to campaign after its leader was reported dead. */
  turn(): void {
    this.drive(() => this.#succession?.turn())
  }

  /** Ends the node's faults and gives it a fast disk. */
  calm(): void {
    this.pausedUntil = 0
    this.#clock.go(this.#sim.now, 1)
    this.#tickLength = TICK
    this.disk.calm(this.#sim.plan.disk)
    if (this.isRetired) return
    if (this.#crashesOnNextReady) this.crash()
    if (!this.isUp) this.start()
  }

  /** Checks the core's own invariants and, on a leader, the progress of each follower. */
  inspect(): void {
    const isOurs = this.#sim.hooks.createCore === undefined // a deliberately faulty core must be caught by its behaviour
    if (isOurs && this.#core instanceof RawNode) checkInvariants(this.#core)
    if (this.#core === undefined || !this.view.isLeader || this.#isFlushDue) return
    for (const [id, { match, next }] of this.#core.status().progress) this.#sim.checks.progress(this.view, id, match, next)
  }

  /**
   * With synchronous storage, crashes during the next Ready. With asynchronous storage, writes span events, so crashes at once.
   */
  doom(): void {
    if (this.#sim.plan.core.asyncStorageWrites) this.crash()
    else this.#crashesOnNextReady = true
  }

  /** Gives the core one input and processes its output. Errors for dropped proposals and unknown peers are ignored. */
  drive(input: (core: SimCore) => void): void {
    const core = this.#core
    if (core === undefined) return
    this.#feed(core, input)
    this.#flushNowOrLater(core)
  }

  tick(): void {
    const { plan } = this.#sim
    // Leases rely on a minimum tick length, so with leases timers may be late but never early.
    const drift = plan.core.votePromise > 0 ? this.#random() : this.#random() * 2 - 1
    this.#sim.after(this.#tickLength + drift * plan.driftMax, {
      type: 'tick',
      node: this.id,
      incarnation: this.#incarnation,
    })
    this.drive((core) => core.tick())
  }

  /** Processes the deferred Readys. */
  flush(): void {
    if (this.#core !== undefined) this.#flush(this.#core)
  }

  /** Snapshots the state machine and compacts the log, except for the trailing entries. */
  snapshot(): void {
    const { applied, appliedTerm, config, hash } = this.#app
    if (this.#core === undefined || applied <= this.disk.storage.snapshot().index) return
    const mark = { index: applied, term: appliedTerm, confState: config, data: hashToBytes(hash) }
    this.#write({ mark, entries: [], responses: [] })
  }

  /** Completes a disk sync and sends the responses that waited for it. A failed sync stops the node. */
  synced(): void {
    const core = this.#core
    if (core === undefined) return
    const isFailing = this.disk.isSyncFailing()
    if (isFailing && this.#sim.hooks.syncFailure !== 'goes-unnoticed') {
      this.#stop()
      return
    }
    const { durable, nextDelay } = isFailing ? this.disk.finishInVain() : this.disk.finish()
    if (nextDelay !== undefined) this.#sim.after(nextDelay, { type: 'synced', node: this.id, incarnation: this.#incarnation })
    this.#sim.checks.synced(this.view)
    for (const record of durable) {
      if (record.snapshot !== undefined) this.#restore(record.snapshot)
      if (record.mark !== undefined) this.disk.compact(record.mark.index - this.#sim.plan.trailingEntries)
      if (this.#pendingResponses.delete(record.responses)) this.#respond(core, record.responses)
    }
    this.#flushNowOrLater(core)
  }

  /** Injected bug: sends the responses without waiting any longer for the sync. */
  impatient(responses: readonly Message[]): void {
    if (this.#core === undefined || !this.#pendingResponses.delete(responses)) return
    this.#respond(this.#core, responses)
    this.#flushNowOrLater(this.#core)
  }

  /** With asynchronous storage: applies the oldest queued batch of committed entries. */
  appliedOne(): void {
    const core = this.#core
    if (core === undefined) return
    this.#flush(core) // a snapshot the core has already taken overtakes this batch
    const work = this.#applyQueue.shift()
    assert(work !== undefined, 'the applier ends only what it began')
    this.#apply(core, work.entries)
    this.#respond(core, work.responses)
    if (this.#applyQueue.length > 0) this.#scheduleApply()
    this.#flushNowOrLater(core)
  }

  #feed(core: SimCore, input: (core: SimCore) => void): void {
    try {
      input(core)
    } catch (error) {
      if (!isRaftError(error, 'ERR_PROPOSAL_DROPPED') && !isRaftError(error, 'ERR_STEP_PEER_NOT_FOUND')) throw error
      this.#sim.trace?.(`      ${this.id} refuses: ${error.message}`)
    }
  }

  #flushNowOrLater(core: SimCore): void {
    const { lateFlushRate } = this.#sim.plan
    if (lateFlushRate > 0 && this.#random() < lateFlushRate) {
      if (this.view.isLeader) this.#sim.checks.commit(this.view, core.basicStatus().commit, this.#app.config)
      if (this.#isFlushDue) return
      this.#isFlushDue = true
      this.#sim.after(this.#random() * 8, { type: 'flush', node: this.id, incarnation: this.#incarnation })
    } else this.#flush(core)
  }

  #flush(core: SimCore): void {
    this.#isFlushDue = false
    for (let count = 0; core.hasReady(); count++) {
      assert(count < READIES_MAX, 'a core comes to rest')
      const ready = core.ready()
      // A positive `votePromise` enables leases. A lease is timed from when the heartbeats were sent.
      if (this.#sim.plan.core.votePromise > 0) core.heartbeatsLeave(this.#clock.at(this.#sim.now))
      if (ready.softState?.raftState === 'StateLeader')
        this.#sim.trace?.(`      ${this.id} becomes the leader of term ${core.basicStatus().term}`)
      this.#sim.checks.ready(this.view, ready, this.#app.config)
      if (this.#crashesOnNextReady) {
        this.#crashInside(ready)
        return
      }
      for (const { index, requestCtx } of ready.readStates) {
        this.#sim.checks.readServed(this.view, bytesToNumber(requestCtx), index)
      }
      if (this.#sim.plan.core.asyncStorageWrites) this.#handleReadyAsync(core, ready)
      else if (!this.#handleReadySync(core, ready)) return
    }
  }

  /** After a failed sync the disk state is unknown, so the node stops and is restarted later. */
  #stop(): void {
    this.#sim.trace?.(`      ${this.id} stops: a sync failed`)
    this.crash()
    this.#sim.after(RESTART_PAUSE, { type: 'restart', node: this.id })
  }

  /** With asynchronous storage: routes each message to its queue. Storage sends the responses later. */
  #handleReadyAsync(core: SimCore, ready: Ready): void {
    for (const message of ready.messages) {
      if (message.to === APPEND_THREAD) this.#append(core, message)
      else if (message.to === APPLY_THREAD) {
        this.#applyQueue.push(message)
        if (this.#applyQueue.length === 1) this.#scheduleApply()
      } else this.#send(message)
    }
  }

  /** With synchronous storage: persists, sends, applies and advances. Returns false if a failed sync stopped the node. */
  #handleReadySync(core: SimCore, ready: Ready): boolean {
    const isFailing = this.disk.isSyncFailing()
    if (isFailing && this.#sim.hooks.syncFailure !== 'goes-unnoticed') {
      this.disk.tear([recordOf(ready)])
      this.#stop()
      return false
    }
    if (!isFailing) this.disk.writeNow(recordOf(ready))
    this.#sim.checks.synced(this.view)
    if (hasSnapshot(ready.snapshot)) this.#restore(ready.snapshot)
    for (const message of ready.messages) this.#send(message)
    this.#apply(core, ready.committedEntries)
    core.advance()
    return true
  }

  /** Simulates power loss at a random point in `#handleReadySync`. */
  #crashInside(ready: Ready): void {
    // 0: before the write. 1: during the write. 2: while sending the messages. 3: after sending them.
    const crashPoint = randomBelow(this.#random, 4)
    this.#sim.trace?.(`      ${this.id} dies inside a Ready, place ${crashPoint}`)
    if (crashPoint === 1) this.disk.tear([recordOf(ready)])
    if (crashPoint >= 2) {
      this.disk.writeNow(recordOf(ready))
      this.#sim.checks.synced(this.view)
      const sent = crashPoint === 2 ? randomBelow(this.#random, ready.messages.length + 1) : ready.messages.length
      for (const message of ready.messages.slice(0, sent)) this.#send(message)
    }
    this.crash()
  }

  #append(core: SimCore, { term, vote, commit, entries, snapshot, responses }: Message): void {
    const hardState = term === 0 && vote === 0 && commit === 0 ? undefined : { term, vote, commit }
    if (hasSnapshot(snapshot)) this.#restoringIndex = snapshot.index
    this.#write({ hardState, snapshot: hasSnapshot(snapshot) ? snapshot : undefined, entries, responses })
    const { diskAnswers } = this.#sim.hooks
    if (diskAnswers === 'at-once') {
      this.#respond(core, responses)
      return
    }
    this.#pendingResponses.add(responses)
    if (diskAnswers === 'after-a-while') {
      this.#sim.after(FALSE_SYNC_AFTER, { type: 'impatient', node: this.id, incarnation: this.#incarnation, responses })
    }
  }

  #write(record: DiskWrite): void {
    if (this.#sim.plan.core.asyncStorageWrites) {
      const delay = this.disk.write(record)
      if (delay !== undefined) this.#sim.after(delay, { type: 'synced', node: this.id, incarnation: this.#incarnation })
    } else {
      this.disk.writeNow(record)
      if (record.mark !== undefined) this.disk.compact(record.mark.index - this.#sim.plan.trailingEntries)
    }
  }

  #scheduleApply(): void {
    const delay = -Math.log(1 - this.#random()) * this.#sim.plan.disk.applyMean
    this.#sim.after(delay, { type: 'applied', node: this.id, incarnation: this.#incarnation })
  }

  #respond(core: SimCore, responses: readonly Message[]): void {
    for (const response of responses) {
      if (response.to !== this.id) this.#send(response)
      else {
        this.#sim.checks.sends(this.view, response)
        this.#feed(core, () => core.step(response))
      }
    }
  }

  #send(message: Message): void {
    const { snapshot, to } = message
    if (snapshot !== null && !membersOf(snapshot.confState).includes(to)) {
      // The snapshot predates the receiver's membership, so the leader must take a new one.
      this.snapshot()
      this.#sim.after(1, { type: 'snapshot-sent', node: this.id, to, arrived: false })
      return
    }
    this.#sim.checks.sends(this.view, message)
    this.#sim.trace?.(`      ${describeMessage(message)}`)
    this.#sim.post(this.id, message)
  }

  #restore(snapshot: Snapshot): void {
    if (this.#restoringIndex <= snapshot.index) this.#restoringIndex = 0
    this.#app = appOf(snapshot)
    this.#sim.trace?.(`      ${this.id} restores a snapshot at ${snapshot.index} ${configText(snapshot.confState)}`)
    this.#sim.checks.restores(this.view, snapshot, this.#app.hash)
  }

  #apply(core: SimCore, entries: readonly Entry[]): void {
    const { checks, hooks } = this.#sim
    for (const original of entries) {
      if (original.index <= this.#app.applied || original.index <= this.#restoringIndex) continue // overtaken by a snapshot
      const entry = hooks.apply === undefined ? original : hooks.apply(original, this.id)
      if (entry === undefined) continue
      this.#app.hash = hashOf(this.#app.hash, entry)
      this.#app.applied = entry.index
      this.#app.appliedTerm = entry.term
      checks.applies(this.view, entry, this.#app.hash)
      if (entry.type !== 'EntryNormal') this.#reconfigure(core, entry)
    }
    this.#serveLeaseReads(core)
  }

  /** Answers reads whose index is applied. Falls back to ReadIndex if the lease has expired. */
  #serveLeaseReads(core: SimCore): void {
    if (this.#leaseReads.length === 0) return
    const due = this.#leaseReads.filter(({ index }) => index <= this.#app.applied)
    this.#leaseReads = this.#leaseReads.filter(({ index }) => index > this.#app.applied)
    for (const { request, index } of due) {
      if (core.leaseIndex(this.#clock.at(this.#sim.now)) === undefined) {
        this.#feed(core, () => core.readIndex(numberToBytes(request, 4)))
      } else this.#sim.checks.readByLease(this.view, request, index)
    }
  }

  #reconfigure(core: SimCore, entry: Entry): void {
    const { checks } = this.#sim
    try {
      this.#app.config = core.applyConfChange(decodeConfChange(entry), entry.index)
    } catch (error) {
      // The change is illegal in the current configuration. All nodes have that configuration here, so all reject the change.
      if (!isRaftError(error, 'ERR_CONF_CHANGE')) throw error
    }
    this.#sim.trace?.(`      ${this.id} has ${configText(this.#app.config)} from ${entry.index}`)
    checks.configured(this.view, entry.index, this.#app.config)
    if (this.view.isLeader) checks.commit(this.view, core.basicStatus().commit, this.#app.config)
  }
}

/** A snapshot that holds the first configuration; every simulated group starts from it. */
export function bootSnapshot(index: number, voters: readonly RaftId[]): Snapshot {
  const confState = { voters, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  return { index, term: 1, confState, data: hashToBytes(0) }
}

function appOf({ index, term, confState, data }: Snapshot): App {
  return { applied: index, appliedTerm: term, hash: data.length === 0 ? 0 : bytesToNumber(data), config: confState }
}

function recordOf({ hardState, snapshot, entries }: Ready): DiskWrite {
  return { hardState, snapshot: hasSnapshot(snapshot) ? snapshot : undefined, entries, responses: [] }
}

function hasSnapshot(snapshot: Snapshot | null | undefined): snapshot is Snapshot {
  return snapshot !== null && snapshot !== undefined && snapshot.index > 0
}

/** FNV-1a over term, index and data, chained. */
function hashOf(seed: number, { term, index, data }: Entry): number {
  let hash = seed ^ 0x811c9dc5
  hash = Math.imul(hash ^ term, 0x01000193)
  hash = Math.imul(hash ^ index, 0x01000193)
  for (const byte of data) hash = Math.imul(hash ^ byte, 0x01000193)
  return hash >>> 0
}

function hashToBytes(hash: number): Uint8Array {
  return numberToBytes(hash, 4)
}

/** Big-endian in the first four of `sizeBytes` bytes. */
export function numberToBytes(value: number, sizeBytes: number): Uint8Array {
  const bytes = new Uint8Array(sizeBytes)
  for (let at = 0; at < 4; at++) bytes[at] = (value >>> (24 - 8 * at)) & 0xff
  return bytes
}

function bytesToNumber(bytes: Uint8Array): number {
  let value = 0
  for (let at = 0; at < 4; at++) value = value * 256 + (bytes[at] ?? 0)
  return value
}
