/** Plays one case in virtual time. The same case always gives the same story. */
import { seededRandom } from '../../lib/base/random.js'
import { clusterKeys, found } from '../drill/simulated/founding.js'
import { withCollectableSignals } from '../drill/simulated/signals.js'
import { type Case, seedOf } from './case.js'
import type { Rule } from './exceptions.js'
import type { Finding } from './judges/finding.js'
import { judgePrivacy } from './judges/privacy.js'
import { judgeEnding, judgeSettling } from './judges/settling.js'
import { faultNames, type StepName, steps } from './operations/index.js'
import { setUp } from './world/set-up.js'
import { World } from './world/world.js'

export interface Played {
  readonly story: readonly string[]
  readonly broken: Finding | undefined
  /** The exceptions that applied. */
  readonly met: readonly Rule[]
  readonly refusals: readonly string[]
  /** What the service said that it waits for, where it came to no rest. */
  readonly waits: readonly string[]
}

/** An operation goes on after this time, because the operation within it may be waiting for its end. */
const holdMs = 20_000
/** In a case with a seed, an inner step begins up to this much later, and so meets the later phases of the outer step. */
const seededLagMs = 4_000

/** Only one case may be under way in a process. */
export async function play(given: Case): Promise<Played> {
  const names = given.groups.flat()
  const needs = new Set(names.flatMap((name) => steps[name].needs ?? []))
  // Without a fault there is only one election, so Raft's heartbeats can be rare.
  const tickMs = names.some((name) => faultNames.includes(name)) ? 333 : 1_500
  const world = new World(seedOf(given), { shape: given.shape, needs }, tickMs)
  const { judge, time, story, operator } = world
  for (const keys of await clusterKeys(1)) found(world, keys, seededRandom(1))
  const escaped = (error: unknown): void => judge.escaped(error)
  const waits: string[] = []
  process.on('unhandledRejection', escaped)
  try {
    const broken = await withCollectableSignals(() =>
      time.run(Promise.race([judge.broken.promise, playGroups(world, given, waits)])),
    ).catch((error: unknown) => {
      escaped(error)
      return judge.broken.promise
    })
    return { story, broken, met: [...judge.met], refusals: operator.refusals, waits }
  } finally {
    process.off('unhandledRejection', escaped)
  }
}

async function playGroups(world: World, { groups, seed }: Case, waits: string[]): Promise<undefined> {
  const { judge, ledger, visitors } = world
  await judgeEnding(world, () => setUp(world))
  visitors.start()
  void judge.watch()
  for (const group of groups) {
    ledger.hasOverlap ||= group.length > 1
    await judgeEnding(world, () => playWithin(world, group, seed === undefined ? 0 : seededLagMs))
    const wait = await judgeSettling(world)
    world.tell(wait === undefined ? 'REST' : `WAITS ${wait}`)
    if (wait === undefined) ledger.rests()
    else waits.push(wait)
    await visitors.sendGroup()
    await judge.read()
    await judge.evidence.readHistory()
    if (wait === undefined && group === groups.at(-1)) await judge.candour.expectEmptyList()
  }
  await judgePrivacy(world)
}

/** Plays each step during the step before it. Visitors come during the last step. */
async function playWithin(world: World, [name, ...inner]: readonly StepName[], lagMsMax: number): Promise<void> {
  if (name === undefined) return await world.visitors.sendGroup()
  world.tell(`STEP ${name}`)
  let played = Promise.resolve()
  await steps[name].play(world, () => {
    played = world.sleep(lagMsMax * world.time.random() ** 2).then(() => playWithin(world, inner, lagMsMax))
    return Promise.race([played, world.sleep(holdMs)])
  })
  await played
}
