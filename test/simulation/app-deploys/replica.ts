/**
 * One manager in the simulation of app deploys: the real Raft core and membership planners, over a minimal state machine. It
 * asserts Raft's safety properties as it runs.
 */

import assert from 'node:assert/strict'
import { silentLogger } from '../../../lib/base/logger.js'
import { planMembers } from '../../../lib/control/manager/members/role-controller.js'
import {
  type ManagerRecord,
  VoterController,
  type VoterControllerDeps,
} from '../../../lib/control/manager/members/voter-controller.js'
import { type VotesStep, voterFloor } from '../../../lib/control/manager/members/votes.js'
import { legacyNodeText } from '../../../lib/model/legacy-text/nodes.js'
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
import { roleOf } from '../../../lib/raft/runner/role-events.js'
import { LastContacts, type RaftRunnerStatus } from '../../../lib/raft/runner/status.js'
import type { Instance } from './instance.js'
import { type Disk, electionTicks, tickMs } from './simulation.js'

type Command = (replica: Replica) => void

/** A cluster's initial state, and what the simulation has observed of it. */
export class Cluster {
  /** The disks of the initial voters. */
  readonly founders: readonly Disk[]
  /** The number of managers that the cluster was bootstrapped for. */
  readonly expect: number
  readonly createdAtMs: number
  /** A log entry holds an index into this list. */
  readonly commands: Command[] = []
  /** By log index, the first entry that any replica applied there. */
  readonly committed: string[] = []
  /** The leader's id in each term. */
  readonly leaders = new Map<number, number>()
  /** The log indexes of the writes that were acknowledged to the app. */
  readonly acknowledged: number[] = []

  constructor(founders: readonly Disk[], expect: number, nowMs: number) {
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
  /** The number of voters above which absent managers lose their vote. */
  readonly floor: number
  readonly records = new Map<number, ManagerRecord>()
  readonly writes = new Set<number>()
  conf: ConfState
  applied = 0
  readonly #host: Instance
  readonly #node: RawNode
  readonly #storage: MemoryStorage
  readonly #contacts = new LastContacts()
  #controller: VoterController | undefined
  #appliedTerm = 0
  /** The log index of the latest membership step. The next step waits until that entry is applied. */
  #stepIndex = 0
  #isSyncing = false

  constructor(host: Instance, { cluster, storage }: NonNullable<Disk['log']>) {
    this.#host = host
    this.#storage = storage
    this.cluster = cluster
    this.floor = voterFloor(cluster.expect, undefined) as number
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
    })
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
    const [state, stateAtMs] = [reason === 'ready' ? 'ready' : 'down', this.#host.sim.now] as const
    if (this.records.get(id)?.state !== state)
      this.edit(id, (was) => ({ ...was, state, message: legacyNodeText[reason], stateAtMs }))
  }

  /** An app's write, and a read that must see every write acknowledged before it. A write is named by its log index. */
  serve(onWritten: () => void): void {
    this.#drive(() =>
      this.#node.readIndex(
        Uint8Array.of(...encode(this.cluster.acknowledged.at(-1) ?? 0), ...encode(this.cluster.commands.length)),
      ),
    )
    this.submit((replica) => {
      replica.writes.add(replica.applied)
      if (replica !== this) return
      this.cluster.acknowledged.push(this.applied)
      onWritten()
    })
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
    if (step.type === 'change') this.#drive(() => this.#node.proposeConfChange({ changes: [step.change] }))
    else this.submit(({ records }) => records.delete(step.member.raftId))
    this.#stepIndex = this.#node.lastIndex()
  }

  /** On the leader, marks managers that refuse connections as down, and takes the next step to promote, demote or remove one. */
  #reconcileMembers(): void {
    const host = this.#host
    if (!this.isLeading || host.phase === 'departing') return
    this.#controller ??= this.#newController()
    for (const id of this.records.keys()) if (host.sim.isRefused(host, id)) this.mark(id, 'died')
    if (this.applied >= this.#stepIndex)
      this.carryOut(planMembers({ raft: this, votes: 'all', voters: this.#controller }, [...this.records.values()]).step)
  }

  #newController(): VoterController {
    const clock = { now: () => this.#host.sim.now }
    // The controller reads only the time and the cluster's `expect`.
    const reads = { clock, store: { time: clock, view: () => this } } as unknown as Pick<VoterControllerDeps, 'clock' | 'store'>
    const [floor, isStopping] = [() => this.floor, () => this.#host.isStopping]
    return new VoterController({
      logger: silentLogger,
      ...reads,
      raft: this,
      votersWanted: undefined,
      electionMs: electionTicks * tickMs,
      floor,
      isStopping,
    })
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
    this.#controller = undefined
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
    for (const { index, requestCtx } of readStates) assert(index >= decode(requestCtx), 'a read missed an acknowledged write')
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
    if (isConfChange(entry)) this.conf = this.#node.applyConfChange(decodeConfChange(entry))
    else if (data.length > 0) commands[decode(data)]?.(this)
  }
}
