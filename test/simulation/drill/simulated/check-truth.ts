/**
 * Checks the "truth" guarantee of the simulated drill, a seeded chaos test: a command may succeed only if the engines run what it
 * asked for. A container that was healthy and then lost to a fault still counts.
 */
import type { Container } from './engine.js'
import type { Wanted } from './shop.js'
import type { DrillSimulation } from './simulation.js'
import type { Outcome } from './terminal.js'

export function matchesWanted({ program }: Container, { name, version, secret, label }: Wanted): boolean {
  const settings = program.settings.split(' ')
  return program.name === name && program.version === version && [secret, label].every((each) => !each || settings.includes(each))
}

export function isBad({ version }: Wanted): boolean {
  return /crashing|never-healthy|faulty/.test(version)
}

/** Runs a command that asks for `wanted`, and resolves with whether it succeeded. */
export async function checkCommand(
  sim: DrillSimulation,
  command: () => Promise<Outcome>,
  wanted: readonly Wanted[],
): Promise<boolean> {
  const { checker, time } = sim
  const healthy = () => sim.containers().filter(({ state }) => state === 'healthy')
  // `sim.healed` logs every container that has become healthy, so its entries after `from` are those during the command.
  const [before, from, startMs] = [healthy(), sim.healed.length, time.nowMs]
  const { isDone } = await command()
  // Whether the container's host had a fault, or was recovering from one, during the command.
  const isExcused = (container: Container): boolean =>
    checker.journal.excuse('wrong containers', { hosts: [checker.service.hostOf.get(container) ?? ''], startMs }) !== undefined
  for (const each of isDone ? wanted : []) {
    // A faulty version is deployed as a canary that fails requests, so it must be rolled back.
    if (each.version.endsWith('faulty')) checker.breaks('truth', `the canary ${each.version} was promoted`)
    const { length } = healthy().filter((container) => matchesWanted(container, each))
    const lost = [...before, ...sim.healed.slice(from)].filter(
      (container) => matchesWanted(container, each) && container.state !== 'healthy',
    )
    if (length < each.replicas && length + lost.filter(isExcused).length < each.replicas)
      checker.breaks('truth', `the command succeeded with ${length} of ${each.replicas} healthy ${each.name} ${each.version}`)
  }
  return isDone
}
