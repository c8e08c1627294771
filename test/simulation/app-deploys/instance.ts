/**
 * One simulated process of an app that embeds a skein manager or client, from joining to exit. It replaces the production code
 * that owns sockets, disks and timers, but calls the real functions that decide when a manager is ready and when it may exit.
 */

import { settleElections } from '../../../lib/control/manager/members/own-vote.js'
import { describeQuorumLoss, type QuorumLoss, reportLossEveryMs } from '../../../lib/control/manager/members/quorum-loss.js'
import { awaitsDemotion, awaitsLaterWrite, successorOf } from '../../../lib/control/manager/members/succession.js'
import { DuplicatePeers, probeEveryMs } from '../../../lib/model/nodes/duplicates.js'
import type { NodeDescription } from '../../../lib/model/nodes/node.js'
import { votersOf } from '../../../lib/raft/core/membership.js'
import { Founder } from './founder.js'
import { Cluster, Replica, recordOf } from './replica.js'
import { type Disk, electionMs, type PlatformSimulation, tickMs } from './simulation.js'

export interface Options {
  /** If set, an instance without a Raft log may bootstrap a cluster of this many managers. Otherwise it can only join one. */
  readonly expect?: number | undefined
  readonly isClient?: boolean
  /** It bootstraps a cluster alone, and invites the others. */
  readonly isFirst?: boolean
  readonly managers?: number | 'all' | undefined
  /** The feature level of its release. Default 11. */
  readonly level?: number
  /** A bit for each network that it is attached to. */
  readonly network?: number
}

const [joinWithinMs, leaveWithinMs, recordedWithinMs] = [30_000, 6_000, 1_000]

export class Instance {
  readonly sim: PlatformSimulation
  readonly disk: Disk
  readonly id: number
  /** Tells the processes of one node apart. */
  readonly instance: string
  /** Tracks reachable managers that belong to another cluster, which can fail this instance's readiness check. */
  readonly duplicates = new DuplicatePeers()
  readonly managers: number | 'all' | 'auto'
  readonly level: number
  network: number
  /**
   * `settling`: it has joined and waits for the set of Raft voters to settle. `draining`: it finishes its jobs after SIGTERM.
   * `departing`: it gives up its vote and leadership before it exits.
   */
  phase: 'joining' | 'settling' | 'running' | 'draining' | 'departing' = 'joining'
  exitedAtMs = Number.POSITIVE_INFINITY
  pausedUntilMs = 0
  /** Why it failed to start: a running instance has locked its disk, or its join timed out. */
  failure: 'locked' | 'not admitted' | undefined
  /** What it last logged about a lost quorum. */
  loss: QuorumLoss | undefined
  /** When its latest acknowledged write began. */
  wroteAtMs = -1
  /** Its part in bootstrapping a cluster, until one is chosen. */
  founder: Founder | undefined
  /** Its Raft node and copy of the cluster state, once it is a member. A client has none. */
  replica: Replica | undefined
  readonly #isClient: boolean
  #phaseAtMs: number
  #leaderSeenAtMs: number
  #probeAtMs = 0
  #crashAfterMs: number | undefined
  readonly startedAtMs: number
  #readyAtMs: number | undefined
  /** The applied log index at which it first saw its own process recorded. */
  #recordedAt: number | undefined
  /** It has voted during its stop, and no write has followed its demotion yet. */
  #mayBeCounted = false

  constructor(
    sim: PlatformSimulation,
    disk: Disk,
    { expect, isFirst, isClient = false, network = 1, managers, level = 11 }: Options,
  ) {
    this.managers = managers ?? 'auto'
    this.level = level
    this.sim = sim
    this.disk = disk
    this.id = disk.id
    this.network = network
    this.#isClient = isClient
    this.startedAtMs = this.#phaseAtMs = this.#leaderSeenAtMs = sim.now
    this.instance = `${sim.instances.push(this)}`
    if (sim.hosts.get(disk.id)?.isUp) this.#fail('locked')
    else if (!isClient) sim.hosts.set(disk.id, this)
    if (!this.isUp) return
    if (disk.log !== undefined) this.#enter(disk.log.cluster)
    else if (isFirst) this.#enter(new Cluster([disk], undefined, sim.now))
    else if (expect !== undefined && !isClient) this.founder = new Founder(this, expect)
    this.after(Math.floor(sim.random() * tickMs), this.#tick)
  }

  get isUp(): boolean {
    return this.exitedAtMs === Number.POSITIVE_INFINITY
  }

  get isPaused(): boolean {
    return this.sim.now < this.pausedUntilMs
  }

  get isReady(): boolean {
    return this.isUp && this.phase === 'running' && this.leader !== undefined && !this.duplicates.failsReadiness
  }

  /** Whether it tells the leader that it is stopping, so that it can be demoted. */
  get isStopping(): boolean {
    return this.replica !== undefined && (this.phase === 'draining' || this.phase === 'departing')
  }

  get leader(): Replica | undefined {
    return this.replica === undefined
      ? this.#responders().find(({ replica }) => replica?.isLeading)?.replica
      : this.replica.leader
  }

  /** A timer of this process. It is late if the process is paused, and never fires after it has exited. */
  after(delayMs: number, action: () => void): void {
    this.sim.after(delayMs, () => {
      if (this.isPaused) this.after(this.pausedUntilMs - this.sim.now, action)
      else if (this.isUp) action()
    })
  }

  kill(): void {
    if (this.isUp) this.exitedAtMs = this.sim.now
  }

  /** The app throws this long after `createPeer` has resolved. */
  crashAfter(delayMs: number): void {
    this.#crashAfterMs = delayMs
  }

  write(onWritten: () => void): void {
    const { now } = this.sim
    this.leader?.write(() => {
      this.wroteAtMs = Math.max(this.wroteAtMs, now)
      onWritten()
    })
  }

  /** SIGTERM now, and SIGKILL after the grace period. The app needs `jobMs` to finish its jobs. */
  stop(jobMs: number, graceMs: number): void {
    if (this.replica === undefined) {
      this.kill()
      return
    }
    this.#begin('draining')
    this.#mayBeCounted = votersOf(this.replica.conf).includes(this.id)
    this.after(jobMs, () => this.#begin('departing'))
    this.sim.after(graceMs, () => this.kill())
  }

  /** Called when the bootstrap has chosen a cluster. An instance that is not an initial member must join it. */
  decided(cluster: Cluster): void {
    this.founder = undefined
    if (cluster.founders.includes(this.disk)) this.#enter(cluster)
    else this.#begin('joining')
  }

  #begin(phase: Instance['phase']): void {
    this.phase = phase
    this.#phaseAtMs = this.sim.now
    if (phase === 'running') this.#readyAtMs = this.sim.now
    if (phase === 'running' && this.#crashAfterMs !== undefined) this.sim.after(this.#crashAfterMs, () => this.kill())
  }

  #fail(failure: Instance['failure']): void {
    this.failure = failure
    this.kill()
  }

  #enter(cluster: Cluster): void {
    if (this.replica !== undefined) return
    this.disk.log ??= cluster.newLog()
    this.replica = new Replica(this, this.disk.log)
    this.#begin('settling')
  }

  #responders(): readonly Instance[] {
    return [...this.sim.hosts.values()].filter(({ id, isPaused }) => !isPaused && this.sim.reach(this, id) !== undefined)
  }

  readonly #tick = (): void => {
    this.after(tickMs, this.#tick)
    if (this.founder !== undefined) this.founder.tick()
    else if (this.replica !== undefined) this.#manage(this.replica)
    else if (this.phase === 'joining') this.#join()
  }

  #join(): void {
    const { leader, sim } = this
    if (sim.now - this.#phaseAtMs > joinWithinMs) {
      this.#fail('not admitted')
      return
    }
    if (leader === undefined) return
    if (this.#isClient) {
      this.#begin('running')
      return
    }
    const record = recordOf(this.disk, sim.now)
    leader.submit((replica) => {
      if (!replica.records.has(this.id)) replica.records.set(this.id, record)
      if (replica === leader) this.after(1, () => this.#enter(leader.cluster))
    })
  }

  /** One tick of a manager: drives Raft, updates its own node record through the leader, and looks for a second cluster. */
  #manage(replica: Replica): void {
    replica.tick()
    this.#mayBeCounted ||= this.isStopping && votersOf(replica.conf).includes(this.id)
    const [{ leader }, { now }] = [replica, this.sim]
    if (leader !== undefined) [this.#leaderSeenAtMs, this.loss] = [now, undefined]
    if (now - this.#leaderSeenAtMs >= reportLossEveryMs) this.#reportLoss(replica)
    if (leader !== undefined) this.#report(replica, leader)
    leader?.mark(this.id, this.phase === 'departing' ? 'stopped' : 'ready')
    if (this.phase === 'settling') this.#settle(replica)
    if (this.phase === 'departing') this.#depart(replica)
    if (this.phase !== 'running' || now < this.#probeAtMs) return
    this.#probeAtMs = now + probeEveryMs
    const others = this.#responders().filter((each) => each.replica !== undefined && each.replica.cluster !== replica.cluster)
    this.duplicates.update(
      others.map(({ id }) => ({ address: `${id}`, kind: 'cluster' })),
      now - replica.cluster.createdAtMs,
    )
  }

  /** Has the leader record what this manager's record lacks. Returns false if it lacks nothing. */
  #report({ records, level }: Replica, leader: Replica | undefined): boolean {
    const [own, { instance, managers, isStopping, sim }] = [records.get(this.id), this]
    if (own === undefined) return true
    const [startedAtMs, readyAtMs] = [this.startedAtMs + sim.skippedMs, this.#readyAtMs && this.#readyAtMs + sim.skippedMs]
    const description = { software: { version: '', level: this.level } } as NodeDescription
    const isCurrent = own.process?.instance === instance && (own.process.readyAtMs === undefined) === (readyAtMs === undefined)
    if (own.description?.software?.level !== this.level) leader?.edit(this.id, (was) => ({ ...was, description }))
    else if (level > 10 && !isCurrent) {
      const ready = readyAtMs !== undefined && { readyAtMs }
      const since = own.process?.instance === instance ? own.process.startedAtMs : startedAtMs
      leader?.edit(this.id, (was) => ({ ...was, process: { instance, managers, startedAtMs: since, ...ready } }))
    } else if ((own.isStopping === true) !== isStopping) leader?.recordStopping(this.id, isStopping)
    else return false
    return true
  }

  #reportLoss({ conf, records }: Replica): void {
    const voters = votersOf(conf).map((id) => ({
      name: `${id}`,
      ...records.get(id),
      isReachable: this.sim.reach(this, id) !== undefined,
    }))
    this.loss = describeQuorumLoss(voters, !this.disk.isEphemeral)
    this.#leaderSeenAtMs = this.sim.now
  }

  /** Starts running once the leader has no more votes to move for this manager, or after a timeout. */
  #settle(replica: Replica): void {
    const { leader, applied, records } = replica
    if (leader === undefined || !records.has(this.id)) {
      this.#begin('settling')
      return
    }
    const isRecorded = !this.#report(replica, undefined)
    if (isRecorded) this.#recordedAt ??= applied
    const isSettled = isRecorded && leader.isSettled(this.id, this.#recordedAt ?? applied)
    if (isSettled || this.sim.now - this.#phaseAtMs >= settleElections * electionMs) this.#begin('running')
  }

  /** Hands over leadership and the vote, then exits. Mirrors the production functions `giveUpVote` and `leaveForGood`. */
  #depart(replica: Replica): void {
    const [{ sim, id: self }, { conf, records, isLeading, leader }, status] = [this, replica, replica.status()]
    const staying = [...records.values()]
      .filter(({ raftId }) => (sim.reach(this, raftId)?.phase ?? 'departing') !== 'departing')
      .map(({ raftId, isStopping, process }) => ({ raftId, isStopping, startedAtMs: process?.startedAtMs }))
    const heir = isLeading ? successorOf({ ...status, staying, responsive: new Set(status.quorum.answering) }) : undefined
    const linked = votersOf(conf).filter((id) => sim.reach(this, id) !== undefined).length
    const waitedMs = sim.now - this.#phaseAtMs
    const mayGetVote = leader !== undefined && waitedMs < recordedWithinMs && this.#report(replica, undefined)
    // A manager without a disk cannot return, so it waits to be removed. One with a disk waits only for a demotion that is due,
    // or to hand over leadership.
    const awaitsWrite = this.#mayBeCounted && awaitsLaterWrite(votersOf(conf), self, staying)
    const waits = this.disk.isEphemeral
      ? staying.length > 0 && (leader ?? replica).records.has(self)
      : mayGetVote || heir !== undefined || awaitsWrite || awaitsDemotion(replica.facts(), self, staying, linked)
    if (!waits || waitedMs >= leaveWithinMs) this.kill()
    else if (heir !== undefined) replica.carryOut({ type: 'hand-over', to: heir })
    else if (isLeading) replica.moveVotes()
    else if (this.disk.isEphemeral) leader?.edit(self, (was) => ({ ...was, becoming: 'worker' }))
    else if (awaitsWrite) leader?.submit(() => (this.#mayBeCounted = false))
  }
}
