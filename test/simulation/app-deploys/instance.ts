/**
 * One simulated process of an app that embeds a skein manager or client, from joining to exit. It replaces the production code
 * that owns sockets, disks and timers, but calls the real functions that decide when a manager is ready and when it may exit.
 */
import { releaseLevel } from '../../../lib/base/version.js'
import { announcesStop, settleWithinMs } from '../../../lib/control/manager/members/own-vote.js'
import { describeQuorumLoss, type QuorumLoss, reportLossEveryMs } from '../../../lib/control/manager/members/quorum-loss.js'
import { awaitsDemotion, planSuccession, successorOf } from '../../../lib/control/manager/members/succession.js'
import { isVoteSettled } from '../../../lib/control/manager/members/votes.js'
import { DuplicatePeers, probeEveryMs } from '../../../lib/model/nodes/duplicates.js'
import { Founder } from './founder.js'
import { type Cluster, Replica, recordOf } from './replica.js'
import { type Disk, type PlatformSimulation, tickMs } from './simulation.js'

export interface Options {
  /** If set, an instance without a Raft log may bootstrap a cluster of this many managers. Otherwise it can only join one. */
  readonly expect?: number | undefined
  readonly isClient?: boolean
  /** The feature level of its skein release: a number that rises as releases add cluster features. */
  readonly level?: number
  /** A bit for each network that it is attached to. */
  readonly network?: number
}

const [joinWithinMs, leaveWithinMs] = [30_000, 6_000]

export class Instance {
  readonly sim: PlatformSimulation
  readonly disk: Disk
  readonly id: number
  readonly level: number
  /** Tracks reachable managers that belong to another cluster, which can fail this instance's readiness check. */
  readonly duplicates = new DuplicatePeers()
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
  #writeAtMs = 0
  /** The applied log index at which it first saw itself as a voter. */
  #promotedAt: number | undefined

  constructor(sim: PlatformSimulation, disk: Disk, { expect, isClient = false, level = releaseLevel, network = 1 }: Options) {
    this.sim = sim
    this.disk = disk
    this.id = disk.id
    this.level = level
    this.network = network
    this.#isClient = isClient
    this.#phaseAtMs = this.#leaderSeenAtMs = sim.now
    sim.instances.push(this)
    if (sim.hosts.get(disk.id)?.isUp) this.#fail('locked')
    else if (!isClient) sim.hosts.set(disk.id, this)
    if (!this.isUp) return
    if (disk.log !== undefined) this.#enter(disk.log.cluster)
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

  /** Whether it tells the leader that it is stopping, so that it can be demoted. Every manager's release must support that. */
  get isStopping(): boolean {
    if (this.replica === undefined || (this.phase !== 'draining' && this.phase !== 'departing')) return false
    const levels = [...this.replica.records.keys()].map((id) => this.sim.hosts.get(id)?.level ?? releaseLevel)
    return announcesStop(this.disk, this.replica.floor, Math.min(...levels))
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

  /** SIGTERM now, and SIGKILL after the grace period. The app needs `jobMs` to finish its jobs. */
  stop(jobMs: number, graceMs: number): void {
    if (this.replica === undefined) {
      this.kill()
      return
    }
    this.#begin('draining')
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
    const { now } = this.sim
    this.after(tickMs, this.#tick)
    if (this.founder !== undefined) this.founder.tick()
    else if (this.replica !== undefined) this.#manage(this.replica)
    else if (this.phase === 'joining') this.#join()
    if (this.phase !== 'running' || now < this.#writeAtMs) return
    this.#writeAtMs = now + 3_000
    this.leader?.serve(() => (this.wroteAtMs = now))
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
    const [{ leader }, { now }, { isStopping }] = [replica, this.sim, this]
    if (leader !== undefined) this.#leaderSeenAtMs = now
    if (now - this.#leaderSeenAtMs >= reportLossEveryMs) this.#reportLoss(replica)
    if ((replica.records.get(this.id)?.isStopping === true) !== isStopping)
      leader?.edit(this.id, ({ isStopping: _, ...was }) => (isStopping ? { ...was, isStopping } : was))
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

  #reportLoss({ conf, records }: Replica): void {
    const voters = conf.voters.map((id) => ({
      name: `${id}`,
      ...records.get(id),
      isReachable: this.sim.reach(this, id) !== undefined,
    }))
    this.loss = describeQuorumLoss(voters, !this.disk.isEphemeral)
    this.#leaderSeenAtMs = this.sim.now
  }

  /**
   * Starts running once this manager is a voter and any voters that it replaces are demoted, or after a timeout. `floor` is the
   * number of voters above which absent managers lose their vote.
   */
  #settle({ leader, conf, floor, applied, records }: Replica): void {
    if (leader === undefined || !records.has(this.id)) {
      this.#begin('settling')
      return
    }
    if (conf.voters.includes(this.id)) this.#promotedAt ??= applied
    const dependable = [...leader.status().progress].flatMap(([id, { match }]) =>
      match >= (this.#promotedAt ?? 0) && !leader.records.get(id)?.isStopping ? [id] : [],
    )
    if (isVoteSettled(this.id, conf.voters, floor, dependable) || this.sim.now - this.#phaseAtMs >= settleWithinMs)
      this.#begin('running')
  }

  /** Hands over leadership and the vote, then exits. Mirrors the production functions `giveUpVote` and `leaveForGood`. */
  #depart(replica: Replica): void {
    const [{ sim, id: self }, { conf, floor, records, isLeading, leader }, status] = [this, replica, replica.status()]
    const staying = [...records.values()]
      .filter(({ raftId }) => (sim.reach(this, raftId)?.phase ?? 'departing') !== 'departing')
      .map((record) => ({ ...record, node: record.id }))
    const view = { ...status, self, staying, responsive: new Set(status.quorum.answering) }
    const linked = conf.voters.filter((id) => sim.reach(this, id) !== undefined).length
    // A manager without a disk cannot return, so it waits to be removed. One with a disk waits only for a demotion that is due,
    // or to hand over leadership.
    const waits = this.disk.isEphemeral
      ? staying.length > 0 && (leader ?? replica).records.has(self)
      : awaitsDemotion({ ...view, linked, floor, isSingle: replica.cluster.expect === 1 }) ||
        (isLeading && successorOf(view) !== undefined)
    if (!waits || sim.now - this.#phaseAtMs >= leaveWithinMs) this.kill()
    else if (isLeading) replica.carryOut(planSuccession(view))
    else if (this.disk.isEphemeral) leader?.edit(self, (was) => ({ ...was, becoming: 'worker' }))
  }
}
