/**
 * Simulates a hosting platform that redeploys an app which embeds skein. A `Pattern` is the deploy strategy, such as rolling or
 * blue/green. A `Setup` says what happens to the instances' disks, or that the instances are only clients of separate managers.
 *
 * After the deploy, a simulated operator follows the recovery steps in the logs. The outcome is what that operator had to do.
 * `expect` is the option that lets a given number of new managers bootstrap a cluster.
 */
import assert from 'node:assert/strict'
import { dayMs } from '../../../lib/base/clock.js'
import { randomBelow } from '../../../lib/base/random.js'
import { Instance, type Options } from './instance.js'
import { type Outcome, type Pattern, type Setup, variantOf } from './patterns.js'
import { Cluster, type Replica } from './replica.js'
import { PlatformSimulation } from './simulation.js'

/** The longest time without an acknowledged write that a deploy may cause. */
const gapMaxMs = 5_000

export class Deploy {
  readonly sim: PlatformSimulation
  readonly setup: Setup
  /** The app's instances that the platform has started and not told to stop. */
  wanted: readonly Instance[] = []
  readonly #pattern: Pattern
  readonly #variant: ReturnType<typeof variantOf>
  readonly #graceMs: number
  /** When a write was last acknowledged, or the pause of all instances ended. */
  #wroteAtMs = 0
  #gapMs = 0

  constructor(pattern: Pattern, setup: Setup, seed: number) {
    this.sim = new PlatformSimulation(seed)
    this.setup = setup
    this.#pattern = pattern
    this.#variant = variantOf(seed)
    this.#graceMs = this.sim.oneOf(5_000, 5_000, 10_000, 30_000)
  }

  /**
   * Bootstraps a cluster, deploys, heals the network and returns the outcome. Throws if a check fails.
   * @param expected If `ok`, the gaps in writes are checked too.
   */
  play(expected: Outcome | undefined): Outcome {
    const [{ sim }, { hasFaults, keepsExpect }] = [this, this.#variant]
    this.#useApp()
    // Slow disk writes during the bootstrap only.
    sim.saveMs = sim.oneOf(5, 5, 50, 500, 3_500)
    const cluster = this.#install()
    sim.saveMs = 5
    // The old version has run for a while.
    sim.pass(11_000)
    this.#gapMs = 0
    const faultsEndAtMs = hasFaults ? this.#planFaults() : 0
    this.#pattern.run(this)
    // A rollback is a second deploy.
    const isWhole = this.wanted.length === this.#pattern.count && this.wanted.every(({ isReady }) => isReady)
    if (hasFaults && sim.oneOf(true, false) && isWhole) this.#pattern.run(this)
    sim.until(
      60_000,
      () =>
        sim.now >= faultsEndAtMs && sim.instances.every((each) => !each.isUp || !['draining', 'departing'].includes(each.phase)),
    )
    // `network` is a bit mask, and instances that share a bit can connect. This reconnects all of them.
    for (const each of sim.instances) each.network = 1
    sim.until(40_000, () => this.wanted.every(({ isUp, phase }) => !isUp || phase !== 'joining'))
    const inOtherCluster = this.wanted.filter(({ replica }) => replica !== undefined && replica.cluster !== cluster)
    assert(keepsExpect || inOtherCluster.length === 0, 'instances without expect bootstrapped a cluster')
    const outcome = inOtherCluster.length > 0 ? this.#removeDuplicate(inOtherCluster, cluster) : this.#operate(cluster)
    cluster.history.assertLinearizable()
    if (outcome === 'ok' && expected === 'ok' && !hasFaults && !this.#pattern.isDowntime)
      assert(this.#gapMs <= gapMaxMs, `writes stopped for ${this.#gapMs} ms`)
    return outcome
  }

  /** Starts a new instance for each old one, without stopping the old ones. */
  replace(
    old: readonly Instance[],
    { hasOwnDisks = false, network = 1 }: { hasOwnDisks?: boolean; network?: number } = {},
  ): readonly Instance[] {
    const keepsDisk = this.setup === 'Kept disks' && !hasOwnDisks
    return old.map(({ disk }) => this.#start({ network, expect: this.#laterExpect }, keepsDisk ? disk : undefined))
  }

  add(count: number): readonly Instance[] {
    return Array.from({ length: count }, () => this.#start({ expect: this.#laterExpect }))
  }

  /** Picks some of the wanted instances, in any order. */
  any(count: number): readonly Instance[] {
    const rest = [...this.wanted]
    return Array.from({ length: count }, () => rest.splice(randomBelow(this.sim.random, rest.length), 1)).flat()
  }

  /** The platform no longer expects these instances to run. */
  forget(instances: readonly Instance[]): void {
    this.wanted = this.wanted.filter((each) => !instances.includes(each))
  }

  /** Blocks the instances' event loops. No cluster could write meanwhile, so the time is no gap. */
  pause(instances: readonly Instance[], durationMs: number): void {
    for (const each of instances) each.pausedUntilMs = this.sim.now + durationMs
    this.#wroteAtMs = Math.max(this.#wroteAtMs, this.sim.now + durationMs)
  }

  /** Lets the cluster's records grow a day older. */
  passDay(): void {
    this.sim.pass(3_000)
    this.sim.skippedMs += dayMs
    this.sim.pass(3_000)
  }

  get #laterExpect(): number | undefined {
    return this.#variant.keepsExpect ? this.#pattern.count : undefined
  }

  /** Every 400 ms, some instance writes and another reads. */
  #useApp(): void {
    const { sim } = this
    const running = sim.instances.filter(
      ({ isUp, isPaused, phase }) => isUp && !isPaused && phase !== 'joining' && phase !== 'settling',
    )
    const [writer, reader] = [sim.oneOf<Instance | undefined>(...running), sim.oneOf<Instance | undefined>(...running)]
    writer?.write(() => {
      this.#gapMs = Math.max(this.#gapMs, sim.now - this.#wroteAtMs)
      this.#wroteAtMs = Math.max(this.#wroteAtMs, sim.now)
    })
    reader?.replica?.read()
    sim.after(400, () => this.#useApp())
  }

  /** Advances the simulation until each instance is ready or has exited. Returns whether all became ready in time. */
  isReady(instances: readonly Instance[], withinMs = 45_000): boolean {
    return (
      this.sim.until(withinMs, () => instances.every(({ isReady, isUp }) => isReady || !isUp)) &&
      instances.every(({ isUp }) => isUp)
    )
  }

  /** Sends SIGTERM, or SIGKILL if the seed selects it, without waiting for the instances to exit. */
  signal(instances: readonly Instance[]): void {
    this.forget(instances)
    for (const each of instances) {
      if (this.#variant.isKill) each.kill()
      else each.stop(this.sim.oneOf(0, 300, 3_000, 600_000), this.#graceMs)
    }
  }

  stop(instances: readonly Instance[]): void {
    this.signal(instances)
    this.sim.until(this.#graceMs, () => instances.every(({ isUp }) => !isUp))
  }

  /** Whether a write that begins from now on is acknowledged. */
  writes(): boolean {
    const { now } = this.sim
    return this.sim.until(20_000, () => this.wanted.some(({ wroteAtMs }) => wroteAtMs > now))
  }

  #start(options: Options, disk = this.sim.newDisk(this.setup === 'No disks')): Instance {
    this.sim.pass(randomBelow(this.sim.random, 300))
    // The peer of a forgotten node empties its directory, and joins as a new node.
    const own = disk.log?.cluster.forgotten.has(disk.id) ? this.sim.newDisk(false) : disk
    const instance = new Instance(this.sim, own, {
      ...options,
      managers: this.#pattern.managers,
      isClient: this.setup === 'Clients',
    })
    this.wanted = [...this.wanted, instance]
    return instance
  }

  #install(): Cluster {
    const [{ sim }, { count }] = [this, this.#pattern]
    const separate = { expect: 3, network: 3, managers: 3 }
    const managers = this.setup === 'Clients' ? [1, 2, 3].map(() => new Instance(sim, sim.newDisk(false), separate)) : []
    this.isReady(managers, 120_000)
    const { origin } = this.#variant
    const level = origin === 'level 10' ? 10 : 11
    // Servers without `expect` are the rule, and keep their votes.
    const isInvited = (origin === 'invitation' || this.#pattern.managers === 'all') && this.setup !== 'Clients'
    const first = Array.from({ length: count }, (_, at) =>
      this.#start(isInvited ? { level, isFirst: at === 0 } : { level, expect: count }),
    )
    assert(this.isReady(first, 120_000) && this.writes(), 'the bootstrap stalled')
    return this.#leader().cluster
  }

  /**
   * Schedules pauses and partitions of single instances. A partition moves its victim to network bit 4, away from the healthy
   * instances. Returns the time at which all have ended.
   */
  #planFaults(): number {
    const { sim } = this
    for (let count = 0; count < 3; count++) {
      sim.after(randomBelow(sim.random, 10_000), () => {
        const victim = sim.oneOf<Instance | undefined>(...sim.instances.filter(({ isUp, network }) => isUp && network < 4))
        if (victim === undefined) return
        const [{ network }, durationMs] = [victim, randomBelow(sim.random, 6_000)]
        if (sim.oneOf(true, false)) victim.pausedUntilMs = sim.now + durationMs
        else victim.network = 4
        sim.after(durationMs, () => (victim.network = network))
      })
    }
    return sim.now + 16_000
  }

  /** Handles new instances that bootstrapped a second cluster. Any surviving old instances must report it. */
  #removeDuplicate(inOtherCluster: readonly Instance[], cluster: Cluster): Outcome {
    const old = this.wanted.filter(({ replica }) => replica?.cluster === cluster)
    if (old.length === 0) return 'empty'
    const isReported = (): boolean =>
      old.some(({ duplicates }) => duplicates.found.length > 0) && inOtherCluster.every(({ isReady }) => !isReady)
    assert(this.sim.until(60_000, isReported), 'the second cluster was not reported')
    this.stop(inOtherCluster)
    assert(
      this.sim.until(60_000, () => old.every(({ duplicates }) => !duplicates.failsReadiness)),
      'readiness still fails',
    )
    this.#operate(cluster)
    return 'empty'
  }

  /** Acts as the operator: checks whether writes still succeed, and otherwise follows the logged recovery steps. */
  #operate(cluster: Cluster): Outcome {
    const { sim } = this
    const survivors = this.wanted.filter(({ isUp, phase }) => isUp && phase !== 'joining')
    if (survivors.length === 0) return this.#reset()
    if (this.writes()) {
      this.#assertRest()
      return this.#intact(cluster, this.wanted.some(({ failure }) => failure !== undefined) ? 'refused' : 'ok')
    }
    // `loss` is an instance's logged report of the lost quorum, with the missing voters and the suggested recovery steps.
    sim.until(30_000, () => survivors.every(({ loss }) => loss !== undefined))
    const steps = survivors.flatMap(({ loss }) => loss?.steps ?? [])
    if (steps.includes('restart') && this.setup === 'Kept disks') {
      const missing = survivors.flatMap(({ loss }) => loss?.missing ?? [])
      for (const { id, disk } of [...sim.hosts.values()]) if (missing.includes(`${id}`)) this.#start({}, disk)
      assert(this.writes(), 'restarting the missing voters did not help')
      return this.#intact(cluster, 'wait')
    }
    if (steps.includes('recover')) return this.#recover(survivors[0] as Instance, cluster)
    assert(steps.includes('reset'), 'the outage logged no recovery step')
    return this.#reset()
  }

  /** Asserts that the votes and the leadership come to rest, and that as many managers vote as the rule says. */
  #assertRest(): void {
    const state = (): string => JSON.stringify([this.#leader().status().term, this.#leader().conf.voters])
    const isAtRest = (): boolean => {
      const before = state()
      return !this.sim.until(12_000, () => state() !== before)
    }
    assert(Array.from({ length: 8 }).some(isAtRest), 'the votes do not come to rest')
    const [{ conf, level, cluster }, { managers, count }] = [this.#leader(), this.#pattern]
    if (level < 11 || this.setup === 'Clients' || this.#variant.hasFaults) return
    const oldestFirst = this.wanted.filter(({ isUp, replica }) => isUp && replica?.cluster === cluster)
    const running = oldestFirst.length
    const voters = managers === undefined ? running - 1 + (running % 2) : managers === 'all' ? count : managers
    assert.equal(conf.voters.length, voters, `${conf.voters.length} of ${running} running managers vote`)
    // Instances that start within a second may be recorded in either order.
    const lastSeatMs = (oldestFirst[voters - 1]?.startedAtMs ?? Number.POSITIVE_INFINITY) + 1_000
    const isTooYoung = ({ id, startedAtMs }: Instance): boolean => conf.voters.includes(id) && startedAtMs > lastSeatMs
    assert(!oldestFirst.some(isTooYoung), 'a younger manager votes in place of an older one')
    if (voters === 1 && running > 1) assert(cluster.lastOnOneDiskMs < this.sim.now - 10_000, 'a write rests on one disk')
  }

  /** Asserts that the original cluster still has every acknowledged write, and returns `outcome`. */
  #intact(cluster: Cluster, outcome: Outcome): Outcome {
    const { writes, cluster: own } = this.#leader()
    assert(own === cluster && cluster.acknowledged.every((index) => writes.has(index)), 'an acknowledged write was lost')
    return outcome
  }

  /** Models only the membership after `skein raft recover`. test/cluster/peer/recover runs the command on a real log. */
  #recover({ disk }: Instance, { expect }: Cluster): Outcome {
    assert(!disk.isEphemeral, 'there is no directory to recover')
    this.#killAll()
    disk.log = new Cluster([disk], expect, this.sim.now).newLog()
    const restarted = Array.from({ length: this.#pattern.count }, (_, at) => this.#start({}, at === 0 ? disk : undefined))
    assert(this.isReady(restarted) && this.writes(), 'the recovery did not help')
    return 'recover'
  }

  #reset(): Outcome {
    this.#killAll()
    this.#install()
    return 'reset'
  }

  #killAll(): void {
    for (const each of this.sim.instances) each.kill()
    this.wanted = []
  }

  #leader(): Replica {
    const find = (): Replica | undefined => this.wanted.find(({ isUp, leader }) => isUp && leader !== undefined)?.leader
    assert(
      this.sim.until(10_000, () => find() !== undefined),
      'there is no leader',
    )
    return find() as Replica
  }
}
