/**
 * Plays one history of the release search on whole peers, in virtual time. A history is a list of disturbances and moments, and
 * a moment lets time pass until it next comes. Then the stack settles, and a broken deploy and a rollback probe what the history
 * has recorded. The same history always gives the same result.
 */
import { createHash } from 'node:crypto'
import { seededRandom } from '../../../../lib/base/random.js'
import { bootstrapCluster, clusterKeys } from '../../drill/simulated/founding.js'
import { withCollectableSignals } from '../../drill/simulated/signals.js'
import { UsageError } from '../replay.js'
import { disturbances, nextVersion } from './disturbances.js'
import type { Violation } from './properties.js'
import { passwords, stack, type Variant } from './shop.js'
import { ReleaseSimulation } from './simulation.js'

/** `now` follows the last disturbance at once. `migrated` comes when `admin` starts, and `starting` when `web` does. */
export const moments = ['now', 'migrated', 'starting', 'settled'] as const
export type Moment = (typeof moments)[number]

/** A moment after the last disturbance of a history. */
export interface Opening {
  readonly moment: Moment
  readonly possible: readonly string[]
  /** The position of the newest call that still waits, and the deadline with which it would time out now. */
  readonly timeout: readonly [call: number, deadlineMs: number] | undefined
}

export interface Played {
  readonly story: readonly string[]
  readonly violation: Violation | undefined
  readonly excuses: ReadonlySet<string>
  /** Empty if `isNew` has ended the play. */
  readonly openings: readonly Opening[]
}

export interface PlayOptions {
  readonly timeouts: readonly NonNullable<Opening['timeout']>[]
  /** Gets a summary of the state after the last disturbance. The play ends there unless it returns true. */
  readonly isNew?: (state: string) => boolean
}

const momentOfStart: Readonly<Record<string, Moment>> = { admin: 'migrated', web: 'starting' }
/** The time between a moment's event and the next disturbance, and after each disturbance. */
const gapMs = 300
const quietMs = 3_000
/** If a release still waits after this long without any change, it waits for the operator. */
const stuckMs = 130_000

/** Only one history may be under way in a process. */
export async function play(variant: Variant, history: readonly string[], options: PlayOptions): Promise<Played> {
  // One host costs a third of three, and is enough unless another must take over.
  const hasElection = history.includes('elect')
  const sim = new ReleaseSimulation(variant, hasElection ? 333 : 5_000)
  const { checker, time, story } = sim
  const hosts = sim.hosts.slice(0, hasElection ? 3 : 1)
  for (const keys of await clusterKeys(1)) bootstrapCluster({ hosts, time }, keys, seededRandom(1))
  for (const [call, deadlineMs] of options.timeouts) sim.deadlines.set(call, deadlineMs)
  const [escaped, openings] = [(error: unknown): void => checker.escaped(error), [] as Opening[]]
  process.on('unhandledRejection', escaped)
  try {
    const played = async (): Promise<undefined> => {
      await setUp(sim, hosts.length)
      await disturb(sim, history)
      if (options.isNew?.(stateOf(sim)) === false) return
      await settle(sim, openings)
      await checker.settled()
      await probe(sim)
    }
    const violation = await withCollectableSignals(() => time.run(Promise.race([checker.violated.promise, played()])))
    return { story, violation, excuses: checker.excuses, openings }
  } finally {
    process.off('unhandledRejection', escaped)
  }
}

async function setUp(sim: ReleaseSimulation, count: number): Promise<void> {
  for (const host of sim.hosts) host.startPeer()
  await sim.within(60_000, () => sim.hosts.filter(({ peer }) => peer?.isServing).length === count)
  sim.time.clock.every(250, () => sim.checker.sample())
  const data = `user:{SHA}${createHash('sha1').update('password').digest('base64')}\n`
  await sim.cluster.secrets.create({ name: passwords, data })
  const first = await sim.release('deploy', sim.workingCopy)
  await sim.within(60_000, () => first.end !== undefined)
  await sim.sleep(2_000)
}

async function disturb(sim: ReleaseSimulation, history: readonly string[]): Promise<void> {
  for (const name of history) {
    const disturbance = disturbances[name]
    if (disturbance === undefined) {
      if (!(await settle(sim, [], name))) throw new UsageError(`'${name}' does not come here`)
      continue
    }
    if (name !== 'timeout' && disturbance.isPossible?.(sim) === false) throw new UsageError(`'${name}' is not possible here`)
    await disturbance.happen(sim)
    await sim.sleep(gapMs)
  }
}

/** Lets time pass until the stack has settled, or until the moment `until`. Returns whether that moment came. */
async function settle(sim: ReleaseSimulation, openings: Opening[], until?: string): Promise<boolean> {
  const { time, checker } = sim
  const [beganMs, seen] = [time.nowMs, new Set(sim.containers().flatMap((each) => [each.task + each.state]))]
  const open = (moment: Moment): boolean => {
    const call = sim.openCall
    if (openings.some((each) => each.moment === moment)) return false
    const possible = Object.keys(disturbances).filter((name) => disturbances[name]?.isPossible?.(sim) ?? true)
    openings.push({ moment, possible, timeout: call && [sim.calls.indexOf(call), time.nowMs - call.sinceMs] })
    return moment === until
  }
  if (open('now')) return true
  for (; !(await hasSettled(sim, Math.max(beganMs, checker.changedAtMs))); await sim.sleep(gapMs)) {
    if (time.nowMs > beganMs + 400_000) checker.finds({ property: 'ending', text: 'the stack does not settle' })
    for (const { task, state, program } of sim.containers()) {
      const moment = state === 'starting' && momentOfStart[program.name]
      if (moment && !seen.has(task + state) && open(moment)) return true
    }
  }
  if (sim.openCall !== undefined) checker.finds({ property: 'ending', call: sim.openCall, text: 'a call does not end' })
  return open('settled')
}

async function hasSettled(sim: ReleaseSimulation, changedAtMs: number): Promise<boolean> {
  const idleMs = sim.time.nowMs - changedAtMs
  if (sim.containers().some(({ state, program }) => state === 'starting' && sim.troubles.get(program.version) !== 'fails'))
    return false
  // A migration that fails without end never becomes quiet.
  const isLooping = sim.variant.migration === 'endless' && [...sim.troubles.values()].includes('fails')
  if (idleMs < quietMs && !isLooping) return false
  if (idleMs >= stuckMs) return true
  if (sim.openCall !== undefined) return false
  return (await sim.cluster.stacks.history(stack)).items[0]?.outcome !== 'under-way'
}

/** Summarises what decides the future. Ages and ended tasks are left out. It makes no call, which would take time. */
function stateOf(sim: ReleaseSimulation): string {
  const services = [...(sim.leader?.peer?.manager.store.view().services() ?? [])]
  return JSON.stringify([
    services
      .map(({ spec, specVersion, stopped, rollout }) => [spec, specVersion, stopped !== undefined, rollout?.phase])
      .map((each) => JSON.stringify(each))
      .sort(),
    sim
      .containers()
      .flatMap(({ program, state }) => (state === 'exited' ? [] : `${program.name} ${program.version} ${state}`))
      .sort(),
    sim.releases.map(({ label, end }) => [label, end]),
    [sim.workingCopy, [...sim.schemas], [...sim.troubles], sim.checker.crashes, sim.elections],
  ])
}

/** Deploys a release that cannot work, and rolls it back. */
async function probe(sim: ReleaseSimulation): Promise<void> {
  const [version, deployed] = [nextVersion(sim), await sim.deployed()]
  sim.isProbing = true
  sim.troubles.clear()
  const files = Object.fromEntries(
    Object.keys(sim.workingCopy).flatMap((key) => (key in deployed ? [[key, deployed[key] ?? '']] : [])),
  )
  const broken = await sim.release('deploy a broken mail', { ...files, mail: `${version}-crashes` }, { start: true, wait: false })
  await sim.within(60_000, () => broken.end !== undefined)
  const rollback = await sim.release('rollback', undefined, { start: true })
  if (!(await sim.within(120_000, () => rollback.end !== undefined)))
    sim.checker.finds({ property: 'ending', call: rollback, text: 'a rollback does not end' })
  if (rollback.end !== 'succeeded')
    sim.checker.finds({ property: 'rollback', call: rollback, text: `an undisturbed rollback ends with ${rollback.end}` })
  await sim.checker.expectEffect(rollback, rollback.files)
}
