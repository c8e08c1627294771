/** The ways in which platforms replace an app's instances or restart servers, and the outcome that each must have. */
import type { Deploy } from './deploy.js'
import type { Instance } from './instance.js'

/**
 * What a new instance starts with: its predecessor's disk, an empty disk or none. `Clients` connect to separate managers instead.
 */
export const setups = ['Kept disks', 'Empty disks', 'No disks', 'Clients'] as const
export type Setup = (typeof setups)[number]
/**
 * The result of a deploy. `ok`: nothing is lost. `wait`: writes stop until the old instances restart. `refused`: new instances
 * fail to start. `recover`: the cluster must be recovered from a survivor. `reset`: all data is lost. `empty`: a new, empty
 * cluster was bootstrapped.
 */
export type Outcome = 'ok' | 'wait' | 'refused' | 'recover' | 'reset' | 'empty'

export interface Pattern {
  readonly name: string
  /** The number of instances at the start. */
  readonly count: number
  /**
   * The expected outcomes with kept, empty and no disks. `a/b` means `a` after a clean stop and `b` after a kill. `?` stands for
   * a kill of half the voters, whose outcome depends on who votes. A trailing `*` means that the outcome is `empty` if the new
   * instances still may bootstrap. A pattern with one outcome runs only with kept disks.
   */
  readonly outcomes: readonly string[]
  /** The option `managers` of all instances. */
  readonly managers?: number | 'all'
  /** Writes may stop meanwhile. */
  readonly isDowntime?: true
  /** It also loses nothing while the cluster is at level 10, if that was bootstrapped with `expect` and stops are clean. */
  readonly upgrades?: true
  run(deploy: Deploy): void
}

interface Strategy {
  /** How many instances may run beyond their number, and how many may be missing from it. */
  readonly surge: number
  readonly unavailable: number
}

/**
 * A rolling update as in Kubernetes, which does not count terminating instances. With a surge, each instance has its own disk.
 * If the new version crashes, the platform keeps the last old instance, and gives up at the first crash.
 */
function rollOut(deploy: Deploy, { surge, unavailable }: Strategy, crash?: Crash): void {
  const [{ sim }, old, fresh] = [deploy, [...deploy.wanted], [] as Instance[]]
  const count = old.length
  const stopped: Instance[] = []
  const step = (): boolean => {
    if (fresh.some(({ isUp }) => !isUp)) return true
    const ready = deploy.wanted.filter(({ isReady }) => isReady).length
    const maySignal = old.length > (crash === undefined ? 0 : 1) && ready > count - unavailable
    if (fresh.length < count && deploy.wanted.length < count + surge && (surge > 0 || !stopped.some(({ isUp }) => isUp))) {
      fresh.push(...(surge > 0 ? deploy.add(1) : deploy.replace(stopped.slice(-1))))
      crash?.(deploy, fresh)
    } else if (maySignal) {
      stopped.push(...old.splice(old.indexOf(sim.oneOf(...old)), 1))
      deploy.signal(stopped.slice(-1))
    }
    return crash === undefined && old.length === 0 && fresh.length === count && fresh.every(({ isReady }) => isReady)
  }
  sim.until(45_000 * count, step)
  if (crash === undefined) return
  sim.until(90_000, () => fresh.every(({ isUp }) => !isUp))
  deploy.forget(fresh)
}

/** Plans the crash of the latest of the new instances. */
type Crash = (deploy: Deploy, fresh: readonly Instance[]) => void

const crashes: Record<string, Crash> = {
  'at once': (_, fresh) => fresh.at(-1)?.crashAfter(0),
  'after 5 s': (_, fresh) => fresh.at(-1)?.crashAfter(5_000),
  'later, in turn': ({ sim }, fresh) => {
    if (fresh.length === 1) for (let at = 0; at < 6; at++) sim.after(40_000 + at * 5_000, () => fresh[at]?.kill())
  },
  // An old instance is paused meanwhile, for less than the time after which it would stop counting.
  'between two changes of the voters': (deploy, fresh) => {
    const { sim } = deploy
    fresh.at(-1)?.crashAfter(5_000)
    if (fresh.length > 1) return
    let changes = sim.oneOf(1, 2, 3, 4, 5)
    sim.onVotersChanged = () => {
      if (--changes !== 0) return
      for (const each of fresh) each.kill()
      const paused = sim.oneOf<Instance | undefined>(...deploy.wanted.filter(({ isUp }) => isUp))
      if (paused !== undefined) paused.pausedUntilMs = sim.now + sim.oneOf(0, 500)
    }
  },
}

/**
 * Starts all new instances, and stops the old ones once the new are ready. If `network` isolates the new ones, the old keep
 * running.
 */
function startFirst(deploy: Deploy, options?: Parameters<Deploy['replace']>[1]): void {
  const old = deploy.wanted
  // The old instances' event loops may be blocked just when the new ones look for them.
  deploy.pause(old, deploy.sim.oneOf(0, 0, 8_000))
  if (deploy.isReady(deploy.replace(old, options)) && options?.network === undefined) deploy.stop(old)
}

function stopFirst(deploy: Deploy): void {
  const old = deploy.wanted
  deploy.stop(old)
  deploy.isReady(deploy.replace(old))
}

function cutStopShort(deploy: Deploy): void {
  const stopping = deploy.any(1)
  deploy.sim.onVotersChanged = () => stopping[0]?.kill()
  deploy.stop(stopping)
}

/** An old follower is killed early in its stop. The third voter has just started, and loses its vote too. */
function killEarlyInStop(deploy: Deploy): void {
  const { sim } = deploy
  const [stopping] = deploy.wanted.filter(({ replica }) => !replica?.isLeading) as [Instance]
  deploy.isReady(deploy.add(1))
  deploy.forget([stopping])
  stopping.stop(3_000, 30_000)
  const isAnnounced = (): boolean => stopping.leader?.records.get(stopping.id)?.isStopping === true
  while (stopping.isUp && !isAnnounced()) sim.pass(1)
  // The leader waits for half a second, and then demotes both. The kill comes when it applies that change, at the latest.
  sim.onVotersChanged = () => stopping.kill()
  sim.pass(sim.oneOf(300, 400, 500, 600, 2_000, 2_000))
  stopping.kill()
  sim.onVotersChanged = undefined
}

/** At the next change of the voters, a follower that votes afterwards crashes. */
function crashVoterAtChange(deploy: Deploy): void {
  const { sim } = deploy
  sim.onVotersChanged = () => {
    sim.onVotersChanged = undefined
    const leader = deploy.wanted.find(({ replica }) => replica?.isLeading)
    const followers = deploy.wanted.filter((each) => each !== leader && leader?.replica?.conf.voters.includes(each.id))
    const crashing = sim.oneOf<Instance | undefined>(...followers)
    if (crashing === undefined) return
    crashing.kill()
    deploy.forget([crashing])
  }
}

/** A third instance starts, and a standby crashes just as it gets its vote. */
function crashAtGrowth(deploy: Deploy): void {
  deploy.add(1)
  crashVoterAtChange(deploy)
  deploy.sim.pass(15_000)
}

/** Five voters shrink to three after a crash. They survive a second crash only if the dead voter is the first to be demoted. */
function crashTwice(deploy: Deploy): void {
  crashVoterAtChange(deploy)
  lose(deploy, 1)
}

/** The leader demotes a stopping instance and crashes. Its last messages reach only that instance. */
function crashAtDemotion(deploy: Deploy): void {
  const { sim } = deploy
  const stopping = deploy.wanted.filter(({ id, replica }) => replica?.conf.voters.includes(id)).slice(0, 1)
  sim.onVotersChanged = () => {
    const leader = deploy.wanted.find(({ replica }) => replica?.isLeading)
    if (leader === undefined || stopping.some(({ id }) => leader.replica?.conf.voters.includes(id))) return
    sim.onVotersChanged = undefined
    sim.isLost = (from, to) => from === leader && !stopping.includes(to)
    leader.kill()
    deploy.forget([leader])
  }
  deploy.stop(stopping)
  // An instance that was killed has lost no vote yet, and two crashes may end the quorum.
  sim.onVotersChanged = undefined
}

/** An instance has finished its jobs, and asks to be removed. The leader, which votes alone by now, stops at that moment. */
function stopLeaderDuringRemoval(deploy: Deploy): void {
  const { sim } = deploy
  const [first] = deploy.any(1) as [Instance]
  deploy.forget([first])
  first.stop(2_000, 30_000)
  const leader = (): Instance | undefined => deploy.wanted.find(({ replica }) => replica?.isLeading)
  while (first.isUp && leader()?.replica?.records.get(first.id)?.becoming === undefined) sim.pass(1)
  const second = leader()
  if (second === undefined) return
  deploy.forget([second])
  second.stop(0, 30_000)
}

/** Any instances stop, together or in turn. The disks of stopped ones come back first. */
function scale(...counts: number[]): Pattern['run'] {
  return (deploy) => {
    const [{ sim }, stopped] = [deploy, [] as Instance[]]
    for (const count of counts) {
      const surplus = deploy.any(deploy.wanted.length - count)
      stopped.push(...surplus)
      for (const some of sim.oneOf(
        [surplus],
        surplus.map((each) => [each]),
      ))
        deploy.stop(some)
      if (!deploy.writes()) return
      // After a day, the cluster has forgotten the stopped instances.
      if (sim.oneOf(true, false)) deploy.passDay()
      const missing = count - deploy.wanted.length
      const returning = stopped.splice(0, missing)
      if (!deploy.isReady([...deploy.replace(returning), ...deploy.add(missing - returning.length)])) return
    }
  }
}

const stopsFirst = { surge: 0, unavailable: 1 }
/** Kubernetes rounds its 25 % surge up, and its 25 % of unavailable instances down. */
const kubernetes = (count: number): Strategy => ({ surge: Math.ceil(count / 4), unavailable: Math.floor(count / 4) })

const strategies: readonly (readonly [name: string, count: number, Strategy])[] = [
  ...[2, 3, 4, 5].map((count) => ['Rolling, stop first', count, stopsFirst] as const),
  ...[1, 2, 3, 4, 5, 6].map((count) => ["Kubernetes' defaults", count, kubernetes(count)] as const),
  ...[2, 3].map((count) => ['Surge 1 and 1 unavailable', count, { surge: 1, unavailable: 1 }] as const),
  ...[2, 3].map((count) => ['Full surge', count, { surge: count, unavailable: 0 }] as const),
]

const everywhere = (outcome: string): readonly string[] => [outcome, outcome, outcome]

const deploys = strategies.map(([name, count, strategy]): Pattern => {
  // Each kill is noticed before the next only if the platform waits for a replacement in between.
  const survivesKills = count >= 3 && strategy.surge + strategy.unavailable === 1
  const upgrades = count !== 2 || strategy.unavailable === 0
  const outcomes = everywhere(survivesKills ? 'ok' : 'ok/?')
  return { name: `${name}, ${count}`, count, outcomes, ...(upgrades && { upgrades }), run: (deploy) => rollOut(deploy, strategy) }
})

const failedDeploys = Object.entries(crashes).flatMap(([when, crash]) =>
  strategies.map(
    ([name, count, strategy]): Pattern => ({
      name: `${name}, ${count}, the new version crashes ${when}`,
      count,
      outcomes: everywhere('ok/?'),
      run: (deploy) => rollOut(deploy, strategy, crash),
    }),
  ),
)

const others: readonly Pattern[] = [
  { name: 'Start all on the same disks', count: 3, outcomes: ['refused', 'ok/?', 'ok/?'], upgrades: true, run: startFirst },
  {
    name: 'Blue/green, connected',
    count: 3,
    outcomes: everywhere('ok/?'),
    upgrades: true,
    run: (deploy) => startFirst(deploy, { hasOwnDisks: true }),
  },
  {
    name: 'Blue/green, isolated',
    count: 3,
    outcomes: everywhere('refused*'),
    run: (deploy) => startFirst(deploy, { hasOwnDisks: true, network: 2 }),
  },
  {
    name: 'Single instance, start first',
    count: 1,
    outcomes: ['refused', 'ok/recover', 'ok/reset'],
    upgrades: true,
    run: startFirst,
  },
  ...[1, 2, 3].map(
    (count): Pattern => ({
      name: `Stop all, then start, ${count}`,
      count,
      outcomes: ['ok', 'reset*', 'reset*'],
      isDowntime: true,
      run: stopFirst,
    }),
  ),
  { name: 'A stop is killed between two changes of the voters, 3', count: 3, outcomes: everywhere('ok'), run: cutStopShort },
  { name: 'A stop is killed before the voters shrink, 2', count: 2, outcomes: everywhere('ok'), run: killEarlyInStop },
  { name: 'A standby crashes as the voters grow, 2', count: 2, outcomes: everywhere('ok'), run: crashAtGrowth },
  { name: 'A second voter crashes as the voters shrink, 5', count: 5, outcomes: everywhere('ok'), run: crashTwice },
  {
    name: 'The leader crashes as it demotes a stopping instance, 4',
    count: 4,
    outcomes: everywhere('ok/?'),
    run: crashAtDemotion,
  },
  {
    name: 'The leader stops while it removes an instance, 3',
    count: 3,
    outcomes: everywhere('ok'),
    run: stopLeaderDuringRemoval,
  },
  { name: 'Scale 3, 1, 3', count: 3, outcomes: everywhere('ok/?'), run: scale(1, 3) },
  { name: 'Scale 1, 5, 1', count: 1, outcomes: everywhere('ok/?'), run: scale(5, 1) },
  { name: 'Scale 1, 6, 2, 4, 1', count: 1, outcomes: everywhere('ok/?'), run: scale(6, 2, 4, 1) },
  {
    name: 'Stop together, any 2 return, 3',
    count: 3,
    outcomes: ['ok'],
    isDowntime: true,
    run: (deploy) => outage(deploy, 'together', 2),
  },
]

/** All hosts go down, and any `count` of them return. */
function outage(deploy: Deploy, how: 'together' | 'in turn' | 'power cut', count: number): void {
  const [all, returning] = [deploy.any(deploy.wanted.length), deploy.any(count)]
  if (how === 'power cut') for (const each of all) each.kill()
  for (const some of how === 'in turn' ? all.map((each) => [each]) : [all]) {
    // Signals that are sent together arrive a moment apart.
    for (const each of some) {
      deploy.signal([each])
      deploy.sim.pass(deploy.sim.oneOf(0, 200 / (some.length - 1 || 1)))
    }
    deploy.stop(some)
    deploy.sim.pass(4_000)
  }
  deploy.isReady(deploy.replace(returning))
}

/** The instances crash, and stay away. Returns them. */
function lose(deploy: Deploy, count: number): readonly Instance[] {
  const lost = deploy.any(count)
  for (const each of lost) each.kill()
  deploy.forget(lost)
  deploy.sim.pass(40_000)
  return lost
}

/** Fixed hosts. No vote moves, so any majority can go on. */
const servers = [2, 3, 5].flatMap((count) => {
  const most = (count >> 1) + 1
  const rows: Record<string, readonly [Outcome, Pattern['run']] | false> = {
    'Reboot one by one': ['ok', (deploy) => rollOut(deploy, stopsFirst)],
    'Stop together, any majority returns': ['ok', (deploy) => outage(deploy, 'together', most)],
    'Stop in turn, any majority returns': ['ok', (deploy) => outage(deploy, 'in turn', most)],
    'Stop in turn, all return': ['ok', (deploy) => outage(deploy, 'in turn', count)],
    'Power cut, any majority returns': ['ok', (deploy) => outage(deploy, 'power cut', most)],
    'A minority stays away': count > 2 && ['ok', (deploy) => void lose(deploy, count - most)],
    'One is down, another is lost, the first returns': count > 2 && [
      'ok',
      (deploy) => {
        const down = lose(deploy, 1)
        lose(deploy, 1)
        deploy.isReady(deploy.replace(down))
      },
    ],
  }
  return (['all', count] as const).flatMap((managers) =>
    Object.entries(rows).flatMap(([name, row]): Pattern[] => {
      const common = { name: `${name}, ${count}, managers: ${managers}`, count, managers, upgrades: true } as const
      const isDowntime = count === 2 || !/Reboot|minority/.test(name)
      return row ? [{ ...common, outcomes: [row[0]], run: row[1], ...(isDowntime && { isDowntime }) }] : []
    }),
  )
})

const standbys: Pattern = {
  name: 'Voters are lost in turn, 5, managers: 3',
  count: 5,
  managers: 3,
  outcomes: ['ok'],
  run: (deploy) => void [1, 1, 1].map((count) => lose(deploy, count)),
}

/** The voters get their signal together, and none has jobs to finish. The standbys that stay must become the majority. */
function stopVoters(deploy: Deploy): void {
  const voters = deploy.wanted.filter(({ id, replica }) => replica?.conf.voters.includes(id))
  deploy.forget(voters)
  for (const each of voters) each.stop(0, 30_000)
}

const shrinking: Pattern = {
  name: 'The voters stop together, 5, managers: 3',
  count: 5,
  managers: 3,
  outcomes: ['ok'],
  run: stopVoters,
}

export const patterns: readonly Pattern[] = [...deploys, ...failedDeploys, ...others, ...servers, standbys, shrinking]

/**
 * What a seed selects: whether old instances are killed, whether new ones may still bootstrap a cluster, whether pauses and
 * partitions are injected, and how the cluster began. Any 60 consecutive seeds cover every combination.
 */
export function variantOf(seed: number) {
  const origin = (['expect', 'invitation', 'level 10'] as const)[seed % 3] ?? 'expect'
  return { isKill: seed % 2 === 1, keepsExpect: seed % 4 >= 2 && origin !== 'invitation', hasFaults: seed % 5 === 4, origin }
}

/** Undefined if only safety and the recovery steps are checked. */
export function expectedOutcome({ outcomes, upgrades, managers }: Pattern, setup: Setup, seed: number): Outcome | undefined {
  const [cell, { isKill, keepsExpect, hasFaults, origin }] = [outcomes[setups.indexOf(setup)] ?? 'ok', variantOf(seed)]
  if (setup === 'Clients') return 'ok'
  // A pause or partition can turn a clean stop into a kill. Until the level has risen, the last release's limits apply.
  if (hasFaults || (origin === 'level 10' && (!upgrades || (isKill && managers === undefined)))) return undefined
  if (cell.endsWith('*') && keepsExpect) return 'empty'
  const outcome = cell
    .replace('*', '')
    .split('/')
    .at(isKill ? -1 : 0)
  return outcome === '?' ? undefined : (outcome as Outcome)
}
