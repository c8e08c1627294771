/** Everything settles, or says what it waits for. */

import { isFinalPhase } from '../../../lib/model/data/transfer.js'
import type { Service } from '../../../lib/protocol/contract/service-state.js'
import { tagOf } from '../../drill/simulated/programs.js'
import type { World } from '../world/world.js'

/** Several times a rollout's deadline. */
const patienceMs = 40_000
/** Longer than any command's own patience. */
const operationsMs = 300_000

/** Runs operations, which must end. */
export async function judgeEnding(world: World, work: () => Promise<void>): Promise<void> {
  const cancel = world.time.clock.after(operationsMs, () => void reportHang(world))
  await work()
  cancel()
}

/** Waits for rest, after the operations have lifted their obstacles. Resolves with what the service still waits for, if anything. */
export async function judgeSettling(world: World): Promise<string | undefined> {
  for (const endMs = world.time.nowMs + patienceMs; ; await world.sleep(500)) {
    const service = await world.operator.read()
    const { rollout, id } = service
    if ((rollout?.phase === 'paused' || rollout?.canary?.state === 'waiting') && rollout.reason !== '') return rollout.reason
    const unrest = unrestOf(world, service) ?? (await openTransfer(world))
    if (unrest === undefined) return undefined
    if (world.time.nowMs < endMs) continue
    const problem = (await world.cluster.problems()).items.find(
      (each) => each.service === id && !/rolled back|crashes repeatedly/.test(each.title),
    )
    if (problem === undefined) world.judge.finds({ promise: 'settling', text: `${unrest}, and no problem says why` })
    return problem?.title
  }
}

async function reportHang(world: World): Promise<void> {
  const unrest = unrestOf(world, await world.operator.read()) ?? 'the service is at rest'
  for (const { name, specVersion, desired, observed, why } of (await world.cluster.tasks.list()).items)
    world.tell(`  ${name}, version ${specVersion}: ${observed}, desired ${desired}: ${why}`)
  world.judge.finds({ promise: 'settling', text: `a command never ends, and ${unrest}` })
}

function unrestOf(world: World, { rollout, rebalance, desired, running, ready = running, spec }: Service): string | undefined {
  if (rollout !== undefined && rollout.endedAt === undefined) return `the rollout stays ${rollout.phase} (${rollout.reason})`
  if (rebalance?.state === 'moving') return 'the rebalance goes on'
  const all = world.running()
  const fit = all.filter(({ state, program }) => state === 'healthy' && program.version === tagOf(spec.task.image))
  if ([all.length, fit.length, ready].some((count) => count !== desired))
    return `${all.length} containers run for ${desired} replicas, ${fit.length} with the right version, and ${ready} count as ready`
  return world.workers.owed.size > 0 ? 'jobs are left' : undefined
}

async function openTransfer({ setting, cluster }: World): Promise<string | undefined> {
  if (setting.shape !== 'named-volume') return undefined
  const open = (await cluster.volumes.transfers()).items.find(({ phase }) => !isFinalPhase(phase))
  return open && `a ${open.kind} stays ${open.phase} (${open.reason})`
}
