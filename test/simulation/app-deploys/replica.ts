/**
 * One manager in the simulation of app deploys: the real Raft core and membership planners, over a minimal state machine. It
 * asserts Raft's safety properties as it runs.
 */

import assert from 'node:assert/strict'
import { silentLogger } from '../../../lib/base/logger.js'
import type { ManagerRecord, VoteFacts } from '../../../lib/control/manager/members/electorate.js'
import { isForStoppingLeader, planMembers } from '../../../lib/control/manager/members/role-controller.js'
import { VoterController, type VotesStep } from '../../../lib/control/manager/members/voter-controller.js'
import { legacyNodeText } from '../../../lib/model/legacy-text/nodes.js'
import { findLevel } from '../../../lib/model/level.js'
import {
  type ConfState,
  checkInvariants,
  decodeConfChange,
  type Entry,
  isConfChange,
  isRaftError,
  MemoryStorage,
  type Message,
  RawNode,
  type Ready,
} from '../../../lib/raft/core/index.js'
import { votersOf } from '../../../lib/raft/core/membership.js'
import { roleOf } from '../../../lib/raft/runner/role-events.js'
import { LastContacts, type RaftRunnerStatus } from '../../../lib/raft/runner/status.js'
import { History } from './history.js'
import type { Instance } from './instance.js'
import { type Disk, electionMs, electionTicks, tickMs } from './simulation.js'

type Command = (replica: Replica) => void

/** A cluster's initial state, and what the simulation has observed of it. */
export class Cluster {
  /** The disks of the initial voters. */
  readonly founders: readonly Disk[]
  /** The number of managers that the cluster was bootstrapped for. */
  readonly expect: number | undefined
  readonly createdAtMs: number
  /** A log entry holds an index into this list. */
  readonly commands: Command[] = []
  /** By log index, the first entry that any replica applied there. */
  readonly committed: string[] = []
  /** The leader's id in each term. */
  readonly leaders = new Map<number, number>()
  /** The log indexes of the writes that were acknowledged to the app. */
  readonly acknowledged: number[] = []
  /** When a write was last acknowledged that only one manager had stored. */
  lastOnOneDiskMs = 0
  /** The Raft ids of the managers with a disk whose records were deleted. */
  readonly forgotten = new Set<number>()
  readonly history = new History()

  constructor(founders: readonly Disk[], expect: number | undefined, nowMs: number) {
    this.founders = founders
    this.expect = expect
    this.createdAtMs = nowMs
  }

  newLog(): NonNullable<Disk['log']> {
    const confState = {
      voters: this.founders.map(({ id }) => id),
      votersOutgoing: [],
      learners: [],
      learnersNext: [],
      autoLeave: false,
    }
    return { cluster: this, storage: new MemoryStorage({ snapshot: { index: 0, term: 0, confState, data: new Uint8Array() } }) }
  }
}

export function recordOf({ id, isEphemeral }: Disk, createdAtMs: number): ManagerRecord {
  const about = { availability: 'active', labels: {}, address: '', description: undefined, version: 0 } as const
  const state = { state: 'ready', message: legacyNodeText.ready, stateAtMs: createdAtMs } as const
  return { id: `${id}`, name: `${id}`, role: 'manager', raftId: id, isEphemeral, createdAtMs, ...about, ...state }
}

const encode = (number: number): Uint8Array => Uint8Array.of(number >> 8, number & 255)
const decode = (data: Uint8Array): number => (data[0] ?? 0) * 256 + (data[1] ?? 0)

export class Replica {
  readonly cluster: Cluster
  readonly records = new Map<number, ManagerRecord>()
  readonly writes = new Set<number>()
  conf: ConfState
  applied = 0
  level = 10
  /** The value of the app's key. */
  #value: number | null = null
  /** The reads that wait for their index, and then for its entry. */
  readonly #reads = new Map<number, { index?: number; end(value: number | null): void }>()
  readonly #host: Instance
  readonly #node: RawNode
  readonly #storage: MemoryStorage
  readonly #contacts = new LastContacts()
  readonly #controller: VoterController
  /** The managers whose stop this leader has proposed. */
  readonly #announced = new Set<number>()
  #isRechecking = false
  #appliedTerm = 0
  /** The log index of the latest membership step. The next step waits until that entry is applied. */
  #stepIndex = 0
  #isSyncing = false

  constructor(host: Instance, { cluster, storage }: NonNullable<Disk['log']>) {
    this.#host = host
    this.#storage = storage
    this.cluster = cluster
    this.conf = storage.initialState().confState
    for (const disk of cluster.founders) this.records.set(disk.id, recordOf(disk, cluster.createdAtMs))
    const settings = { checkQuorum: true, preVote: true, stepDownOnRemoval: true, disableProposalForwarding: true }
    this.#node = new RawNode({
      id: host.id,
      storage,
      electionTick: electionTicks,
      heartbeatTick: 1,
      random: host.sim.random,
      ...settings,
      waitsForStandby: true,
    })
    const [{ sim }, own] = [host, `${host.id}`]
    this.#controller = new VoterController(
      {
        clock: { now: () => sim.now },
        logger: silentLogger,
        raft: this,
        facts: () => this.facts(),
        instanceOf: (node) => sim.reach(host, Number(node))?.instance,
        isStopping: (node) =>
          node === own
            ? host.isStopping && this.records.get(host.id)?.isStopping === true
            : this.#announced.has(Number(node)) || undefined,
        dial: ({ raftId }, done) => host.after(5, () => done(sim.reach(host, raftId) !== undefined)),
        hasVolumes: () => false,
      },
      electionMs,
    )
  }

  get isLeading(): boolean {
    return this.#node.raft.state === 'StateLeader' && this.#appliedTerm === this.#node.raft.term
  }

  /** The leader, if it is reachable. */
  get leader(): Replica | undefined {
    const leader = this.#host.sim.reach(this.#host, this.#node.raft.lead)
    return leader?.replica?.isLeading && !leader.isPaused ? leader.replica : undefined
  }

  status(): RaftRunnerStatus {
    const status = this.#node.status()
    const [{ id, term, lead: leader, commit: commitIndex, progress }, { conf, applied: appliedIndex }] = [status, this]
    const [quorum, lastIndex] = [this.#contacts.quorum(id, conf, electionTicks), this.#node.lastIndex()]
    return { id, term, leader, role: roleOf(status), commitIndex, appliedIndex, lastIndex, conf, progress, quorum, transfers: [] }
  }

  facts(): VoteFacts {
    const [{ id, managers, sim }, { level, cluster }] = [this.#host, this]
    return {
      cluster: { level, ...(cluster.expect !== undefined && { expect: cluster.expect }) },
      records: [...this.records.values()],
      voters: votersOf(this.conf),
      own: { node: `${id}`, managers },
      nowMs: sim.now + sim.skippedMs,
      electionMs,
    }
  }

  /** Mirrors the production class `VoteDesk`, as does `recordStopping`. */
  isSettled(id: number, index: number): boolean {
    return !this.#mayRise() && this.#controller.isSettled(id, index)
  }

  recordStopping(id: number, isStopping: boolean): void {
    if (isStopping) this.#announced.add(id)
    this.edit(id, ({ isStopping: _, ...was }) => (isStopping ? { ...was, isStopping } : was))
    this.submit((replica) => replica.#announced.delete(id))
  }

  /** The next step of a stopping leader, whose controllers no longer run. */
  moveVotes(): void {
    const step = this.#plan()
    if (step !== undefined && isForStoppingLeader(step)) this.carryOut(step)
  }

  heardAtMs(id: number): number | undefined {
    return this.#contacts.heardAtMs(id)
  }

  tick(): void {
    this.#contacts.tick()
    this.#drive(() => this.#node.tick())
    this.#reconcileMembers()
  }

  receive(message: Message): void {
    this.#contacts.recordContact(message.from, this.#host.sim.now)
    this.#drive(() => this.#node.step(message))
  }

  submit(command: Command): void {
    this.#drive(() => this.#node.propose(encode(this.cluster.commands.push(command) - 1)))
  }

  edit(id: number, change: (was: ManagerRecord) => ManagerRecord): void {
    this.submit(({ records }) => {
      const was = records.get(id)
      if (was !== undefined) records.set(id, change(was))
    })
  }

  /** Proposes marking a manager as ready or down, unless it already is. */
  mark(id: number, reason: 'ready' | 'stopped' | 'died'): void {
    const [state, stateAtMs] = [reason === 'ready' ? 'ready' : 'down', this.facts().nowMs] as const
    if (this.records.get(id)?.state !== state)
      this.edit(id, (was) => ({ ...was, state, message: legacyNodeText[reason], stateAtMs }))
  }

  /** An app's write, which is named by its log index. */
  write(onWritten: () => void): void {
    const { id, end } = this.cluster.history.begin('put')
    this.submit((replica) => {
      replica.writes.add(replica.applied)
      replica.#value = id
      if (replica !== this) return
      const [{ sim }, { cluster, applied }] = [this.#host, this]
      const copies = sim.instances.filter(({ disk: { log } }) => log?.cluster === cluster && log.storage.lastIndex() >= applied)
      if (new Set(copies.map(({ id }) => id)).size < 2) cluster.lastOnOneDiskMs = sim.now
      cluster.acknowledged.push(applied)
      end(id)
      onWritten()
    })
  }

  /** A linearizable read, on a leader, a follower or a standby. */
  read(): void {
    const { id, end } = this.cluster.history.begin('get')
    this.#reads.set(id, { end })
    this.#drive(() => this.#node.readIndex(encode(id)))
  }

  #finishReads(readStates: Ready['readStates']): void {
    for (const { index, requestCtx } of readStates) Object.assign(this.#reads.get(decode(requestCtx)) ?? {}, { index })
    for (const [id, { index = Number.POSITIVE_INFINITY, end }] of this.#reads)
      if (index <= this.applied && this.#reads.delete(id)) end(this.#value)
  }

  /**
   * Executes a planned membership step: a leadership transfer, a Raft configuration change, or the removal of a manager's record.
   */
  carryOut(step: VotesStep | undefined): void {
    if (step === undefined || this.applied < this.#stepIndex) return
    if (step.type === 'hand-over') {
      this.#drive(() => this.#node.transferLeader(step.to))
      return
    }
    if (step.type === 'change') this.#drive(() => this.#node.proposeConfChange({ changes: step.changes }))
    else this.submit(({ records }) => records.delete(step.member.raftId))
    if (step.type === 'forget') this.cluster.forgotten.add(step.member.raftId)
    this.#stepIndex = this.#node.lastIndex()
  }

  /** On the leader, marks managers that refuse connections as down, and takes the next step to promote, demote or remove one. */
  #reconcileMembers(): void {
    const host = this.#host
    if (!this.isLeading || host.phase === 'departing') return
    for (const id of this.records.keys()) {
      if (host.sim.isRefused(host, id) && this.records.get(id)?.state !== 'down') this.mark(id, 'died')
      // A link that closes is reported to Raft.
      if (host.sim.isRefused(host, id) && this.conf.learners.includes(id)) this.#node.reportUnreachable(id)
    }
    if (this.applied < this.#stepIndex) return
    if (this.#mayRise()) {
      this.submit((replica) => (replica.level = 11))
      this.#stepIndex = this.#node.lastIndex()
    } else this.carryOut(this.#plan())
  }

  #mayRise(): boolean {
    return findLevel(this, this.records.values(), this.conf.voters).type === 'rise'
  }

  #plan(): VotesStep | undefined {
    if (this.applied < this.#stepIndex) return undefined
    const { step, againMs = tickMs } = planMembers({
      raft: this,
      votes: this.#controller,
      managerRecords: () => this.facts().records,
    })
    if (step === undefined && againMs < tickMs && !this.#isRechecking) {
      this.#isRechecking = true
      this.#host.after(2 * againMs, () => {
        this.#isRechecking = false
        this.#reconcileMembers()
      })
    }
    return step
  }

  /** Feeds one input to Raft and processes its output, after a simulated fsync where Raft requires one. */
  #drive(input: () => void): void {
    try {
      input()
    } catch (error) {
      if (!isRaftError(error, 'ERR_PROPOSAL_DROPPED') && !isRaftError(error, 'ERR_STEP_PEER_NOT_FOUND')) throw error
    }
    while (!this.#isSyncing && this.#node.hasReady()) {
      const ready = this.#node.ready()
      if (ready.softState !== undefined) this.#roleChanged()
      this.#isSyncing = ready.mustSync
      if (ready.mustSync) this.#host.after(this.#host.sim.syncMs, () => this.#drive(() => this.#finish(ready)))
      else this.#finish(ready)
    }
  }

  #roleChanged(): void {
    const [{ state, term, id }, { leaders }] = [this.#node.raft, this.cluster]
    this.#announced.clear()
    this.#stepIndex = 0
    if (state !== 'StateLeader') return
    assert.equal(leaders.get(term) ?? id, id, 'two leaders in one term')
    leaders.set(term, id)
  }

  #finish({ hardState, softState, entries, messages, committedEntries, readStates }: Ready): void {
    this.#storage.append(entries)
    if (hardState !== undefined) this.#storage.setHardState(hardState)
    for (const message of messages) this.#host.sim.send(this.#host, message.to, ({ replica }) => replica?.receive(message))
    for (const entry of committedEntries) this.#apply(entry)
    this.#finishReads(readStates)
    this.#node.advance()
    this.#isSyncing = false
    if (softState !== undefined || committedEntries.some(isConfChange)) checkInvariants(this.#node)
    if (committedEntries.length > 0 && this.isLeading) this.#host.after(0, () => this.#reconcileMembers())
  }

  #apply(entry: Entry): void {
    const [{ index, term, data }, { committed, commands }] = [entry, this.cluster]
    const content = `${term} ${data.join()}`
    committed[index] ??= content
    assert.equal(committed[index], content, 'two entries were committed at one index')
    this.applied = index
    this.#appliedTerm = term
    const [voters, leads] = [this.conf.voters.length, this.isLeading]
    if (isConfChange(entry)) this.conf = this.#node.applyConfChange(decodeConfChange(entry))
    else if (data.length > 0) commands[decode(data)]?.(this)
    if (leads && this.conf.voters.length !== voters) this.#host.sim.onVotersChanged?.()
  }
}
