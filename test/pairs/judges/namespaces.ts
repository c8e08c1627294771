/** One namespace's ordinary work does not stop another's. The other judges watch the service while a team works beside it. */
import { SkeinError } from '../../../lib/base/errors.js'
import { isRunning } from '../../drill/simulated/engine.js'
import type { Program } from '../../drill/simulated/programs.js'
import { names } from '../world/shapes.js'
import type { World } from '../world/world.js'

/** A team's step takes about 3 s by itself. */
const stepMs = 10_000

/**
 * Runs one step of a team's work, which must neither fail nor wait. Resolves with whether it succeeded.
 * @param version What the team's service must run afterwards. Undefined after a purge.
 */
export async function judgeTeamWork(
  world: World,
  team: string,
  version: string | undefined,
  work: () => Promise<unknown>,
): Promise<boolean> {
  const finds = (words: string): void =>
    world.judge.finds({ promise: 'namespaces', text: `a ${version ? 'deploy in' : 'purge of'} another namespace ${words}` })
  const cancel = world.time.clock.after(stepMs, () => finds(`takes over ${stepMs / 1_000} s`))
  try {
    await work()
    const isOwn = ({ program }: { readonly program: Program }): boolean => program.name === `${team}/${names.service}`
    if (version === undefined && world.containers().filter(isRunning).some(isOwn)) finds('leaves a task running')
    if (version !== undefined && !world.healed.some((each) => isOwn(each) && each.program.version === version))
      finds('runs nothing')
    return true
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    finds(`fails: ${error.message}`)
    return false
  } finally {
    cancel()
  }
}

/** Covers a lost host's return, a measurement and a start. */
const quotaMs = 60_000

/** A team's writer stops over its quota, and returns within it. A drain keeps a task from its data, whatever the quota. */
export async function judgeWriter(world: World, team: string, wanted: 'stopped' | 'running'): Promise<void> {
  const home = world.hosts.find(({ engine }) => [...engine.data.keys()].some((source) => source.includes(`.${team}.`)))
  const state = () => (world.running(`${team}/${names.service}`).length > 0 ? 'running' : 'stopped')
  if (!(await world.within(quotaMs, () => state() === wanted || world.ledger.vacated.has(home?.name ?? ''))))
    world.judge.finds({ promise: 'namespaces', text: `the quota volumeBytes leaves a writer ${state()}` })
}
