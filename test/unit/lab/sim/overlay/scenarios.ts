/**
 * Scenarios that measure the SWIM failure detector in the simulator: detection time, convergence time, false positives and
 * traffic. Times are in virtual milliseconds, and undefined if the goal was not reached. A group has converged when all running
 * members know each other and have identical member tables.
 */
import { seededRandom, shuffle } from '../../../../../lib/base/random.js'
import type { SwimOptions } from '../../../../../lib/overlay/swim/index.js'
import type { Conditions } from './conditions.js'
import { OverlaySim } from './overlay-sim.js'

/** Options common to all scenarios. */
export interface ScenarioOptions {
  readonly members: number
  readonly seed: number
  readonly conditions?: Partial<Conditions>
  readonly swim?: SwimOptions
}

/** Time from a death to its first and last detection. Undefined if it was not detected. */
export interface Detection {
  readonly firstMs: number | undefined
  readonly allMs: number | undefined
  /** Time until one fixed survivor, standing in for the leader, detected the first death. */
  readonly leaderMs: number | undefined
}

/**
 * Kills the fraction `part` of the members at once, and at least one: only their processes (connections are refused), or their
 * whole machines.
 */
export function detectDeath(options: ScenarioOptions, how: 'process' | 'machine', part = 0): Detection {
  const sim = new OverlaySim(options)
  const random = seededRandom(options.seed + 7)
  const count = Math.max(1, Math.round(part * options.members))
  sim.run(1500 + random() * 1000)
  const victims = new Set(
    shuffle(
      random,
      Array.from({ length: options.members }, (_, index) => index),
    ).slice(0, count),
  )
  const startMs = sim.nowMs
  const leader = Array.from({ length: options.members }, (_, index) => index).find((index) => !victims.has(index))
  let [firstMs, leaderMs]: (number | undefined)[] = []
  let pendingDetections = count * (options.members - count)
  sim.watch(({ atMs, observer, subject, event }) => {
    if (event.type !== 'failed' || victims.has(observer) || !victims.has(subject)) return
    firstMs ??= atMs - startMs
    if (observer === leader) leaderMs ??= atMs - startMs
    pendingDetections--
  })
  for (const victim of victims) {
    if (how === 'process') sim.kill(victim)
    else sim.powerOff(victim)
  }
  const allMs = sim.runUntil(() => pendingDetections === 0, 120_000)
  return { firstMs, allMs, leaderMs }
}

/** Time for one member's update to reach 99 % of the members, and all of them. */
export function broadcast(options: ScenarioOptions): { readonly mostMs: number | undefined; readonly allMs: number | undefined } {
  const sim = new OverlaySim(options)
  sim.run(1500)
  const startMs = sim.nowMs
  const others = options.members - 1
  const heard = new Set<number>()
  let mostMs: number | undefined
  sim.watch(({ atMs, observer, subject, event }) => {
    if (event.type !== 'updated' || subject !== 0) return
    heard.add(observer)
    if (heard.size >= Math.ceil(others * 0.99)) mostMs ??= atMs - startMs
  })
  sim.command(0, (core, nowMs) => core.update(nowMs, { meta: Buffer.from('changed') }))
  return { allMs: sim.runUntil(() => heard.size === others, 60_000), mostMs }
}

/** Statistics of a run in which no member dies. */
export interface SteadyStateStats {
  /** How often a live member was declared dead by another member. */
  readonly falseDead: number
  readonly suspicions: number
  readonly nodeHours: number
  readonly packetsPerSecond: number
  readonly bytesPerSecond: number
  /** CPU milliseconds per member and simulated second, including the simulator's own work. */
  readonly cpuMsPerSecond: number
}

/** Runs for `durationMs` under the faults of `disturb`, and counts false accusations. */
export function measureSteadyState(
  options: ScenarioOptions,
  durationMs: number,
  disturb: (sim: OverlaySim, seed: number) => void = () => undefined,
): SteadyStateStats {
  const sim = new OverlaySim(options)
  sim.run(3000)
  let [falseDead, suspicions] = [0, 0]
  sim.watch(({ event, observer, subject }) => {
    if (sim.phase(subject) !== 'up' || sim.phase(observer) !== 'up') return
    if (event.type === 'failed') falseDead++
    if (event.type === 'suspect' && event.member.accusations.some(({ by }) => by === sim.idOf(observer))) suspicions++
  })
  const before = sim.sent
  const cpu = process.cpuUsage()
  disturb(sim, options.seed)
  sim.run(durationMs)
  const { user, system } = process.cpuUsage(cpu)
  const nodeSeconds = (options.members * durationMs) / 1000
  return {
    falseDead,
    suspicions,
    nodeHours: nodeSeconds / 3600,
    packetsPerSecond: (sim.sent.packets - before.packets) / nodeSeconds,
    bytesPerSecond: (sim.sent.bytes - before.bytes) / nodeSeconds,
    cpuMsPerSecond: (user + system) / 1000 / nodeSeconds,
  }
}

/** Repeatedly pauses `count` members for `pausedMs`, with `awakeMs` between pauses. */
export function pauseRepeatedly(count: number, pausedMs: number, awakeMs: number): (sim: OverlaySim) => void {
  return (sim) => {
    for (let index = 0; index < count; index++) {
      const again = (): void => {
        sim.pause(index, pausedMs)
        sim.after(pausedMs + awakeMs, again)
      }
      sim.after(index * 37, again)
    }
  }
}

/** Repeatedly pauses `count` members for a random time, with `awakeMs` between pauses. */
export function stallAtRandom(
  count: number,
  [leastMs, mostMs]: readonly [number, number],
  awakeMs: number,
): (sim: OverlaySim, seed: number) => void {
  return (sim, seed) => {
    const random = seededRandom(seed + 19)
    for (let index = 0; index < count; index++) {
      const again = (): void => {
        const stalledMs = leastMs + random() * (mostMs - leastMs)
        sim.pause(index, stalledMs)
        sim.after(stalledMs + awakeMs, again)
      }
      sim.after(random() * awakeMs, again)
    }
  }
}

/** Partitions the group in half for `apartMs`. Returns the time from healing to convergence. */
export function healPartition(options: ScenarioOptions, apartMs: number): number | undefined {
  const sim = new OverlaySim(options)
  sim.run(2000)
  const sides = new Map(Array.from({ length: options.members }, (_, index) => [index, index % 2]))
  sim.network.split(sides)
  sim.run(apartMs)
  sim.network.heal()
  return sim.runUntil(() => sim.isConverged, 120_000)
}

/** Reconnects two halves that have long considered each other dead. Returns the time to convergence. */
export function meetAgain(options: ScenarioOptions): number | undefined {
  const sim = new OverlaySim({ ...options, begin: 'apart' })
  sim.run(2000)
  sim.network.heal()
  return sim.runUntil(() => sim.isConverged, 120_000)
}

/** Restarts one process under the same id. Returns the time until all members know its new epoch. */
export function restartOne(options: ScenarioOptions): number | undefined {
  const sim = new OverlaySim(options)
  sim.run(2500)
  const [victim, id] = [options.members >> 1, sim.idOf(options.members >> 1)]
  sim.kill(victim)
  sim.run(200)
  sim.restart(victim)
  const all = sim.live()
  return sim.runUntil(
    () => all.every((index) => sim.core(index).record(id)?.epoch === 2 && sim.core(index).record(id)?.state === 'alive'),
    60_000,
  )
}

/** Restarts all processes from their saved rosters within `spreadMs`. Returns the time from then to convergence. */
export function restartAll(options: ScenarioOptions, spreadMs: number): number | undefined {
  const sim = new OverlaySim(options)
  sim.run(2500)
  const random = seededRandom(options.seed + 13)
  for (const index of sim.live()) sim.kill(index)
  sim.run(100)
  for (let index = 0; index < options.members; index++) sim.after(random() * spreadMs, () => sim.restart(index))
  sim.run(spreadMs)
  return sim.runUntil(() => sim.isConverged, 120_000)
}

/** Joins all members within `spreadMs`, each through one seed member. Returns the time from then to convergence. */
export function joinAll(options: ScenarioOptions, spreadMs: number): number | undefined {
  const sim = new OverlaySim({ ...options, begin: 'cold' })
  for (let index = 1; index < options.members; index++)
    sim.after((spreadMs * index) / options.members, () => sim.connect(index, index % Math.min(3, index)))
  sim.run(spreadMs)
  return sim.runUntil(() => sim.isConverged, 120_000)
}
