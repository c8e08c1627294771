/** Truth: a command succeeds only if the engines run what it asked for, and a good command succeeds on a calm cluster. */
import { messageOf } from '../../../lib/base/errors.js'
import type { Container } from './engine.js'
import type { Wanted } from './shop.js'
import type { Outcome } from './terminal.js'
import type { World } from './world.js'

export function runs({ program }: Container, { name, version, secret, label }: Wanted): boolean {
  const settings = program.settings.split(' ')
  return program.name === name && program.version === version && [secret, label].every((each) => !each || settings.includes(each))
}

export function isBad({ version }: Wanted): boolean {
  return /crashing|never-healthy|faulty/.test(version)
}

/**
 * Runs a command that asks for `wanted`, and resolves with whether it succeeded.
 * @param weather In a `stormy` step a container may die before skein can know, so one that was healthy during the command counts.
 */
export async function judgeCommand(
  world: World,
  weather: 'calm' | 'stormy',
  command: () => Promise<Outcome>,
  wanted: readonly Wanted[],
): Promise<boolean> {
  const healthy = () => world.containers().filter(({ state }) => state === 'healthy')
  const [before, from] = [healthy(), world.healed.length]
  const { isDone, error } = await command()
  if (!isDone && weather === 'calm' && !wanted.some(isBad))
    world.judge.breaks('truth', `a good command failed on a calm cluster: ${messageOf(error)}`)
  const proof = weather === 'calm' ? healthy() : [...before, ...world.healed.slice(from)]
  for (const each of isDone ? wanted : []) {
    if (each.version.endsWith('faulty')) world.judge.breaks('truth', `the canary ${each.version} was promoted`)
    const { length } = proof.filter((container) => runs(container, each))
    if (length < each.replicas)
      world.judge.breaks('truth', `the command succeeded with ${length} of ${each.replicas} healthy ${each.name} ${each.version}`)
  }
  return isDone
}
