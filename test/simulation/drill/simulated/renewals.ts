/**
 * The steps of the simulated drill (a seeded chaos test) that replace every peer: a rolling upgrade, and a restore from backup.
 * `journal.disturb` makes the checkers allow for the disruption until the function that it returns is called.
 */
import { assert } from '../../../../lib/base/assert.js'
import { messageOf, SkeinError } from '../../../../lib/base/errors.js'
import { pause } from '../../../../lib/base/pause.js'
import { shuffle } from '../../../../lib/base/random.js'
import { releaseLevel } from '../../../../lib/base/version.js'
import type { Renewal } from '../steps.js'
import { join, restore } from './founding.js'
import type { Host } from './host.js'
import type { Operator } from './operator.js'

const joinWithinMs = 10_000

/**
 * `upgrade` starts from an older release. The other rolling kind, `upgrade-build`, keeps the tasks running, and may cause no
 * outage.
 */
export async function renew(operator: Operator, { kind }: Renewal): Promise<void> {
  const { sim } = operator
  if (kind === 'restore') return await restoreCluster(operator)
  const upgraded = kind === 'upgrade' ? sim.checker.journal.disturb('upgrade') : undefined
  for (const host of shuffle(sim.time.random, sim.hosts)) {
    const repaired = kind === 'upgrade' ? sim.checker.journal.disturb('peer', host.name) : undefined
    const allowPeer = await host.stopPeer(kind === 'upgrade' ? host.usualStop : 'keep-tasks')
    host.release = 'present'
    await operator.sleep(sim.time.between(300, 1_500))
    allowPeer()
    repaired?.()
    await operator.settle()
  }
  upgraded?.()
  // Once all managers are upgraded, the cluster must enable the features of this release.
  await operator.until(() => (sim.leader?.peer?.manager.status().level === releaseLevel ? undefined : 'the level has not risen'))
}

/** Follows docs/guides/backup.md. Any host may be the first, and the others join some seconds later. */
export async function restoreCluster(operator: Operator): Promise<void> {
  const { sim, backup } = operator
  const [first, ...others] = shuffle(sim.time.random, sim.hosts)
  const keys = operator.spareKeys.shift()
  assert(backup !== undefined && first !== undefined && keys !== undefined, 'a restore has a backup, a host and keys')
  const repaired = sim.checker.journal.disturb('cluster')
  const allowPeers = await Promise.all(sim.hosts.map((host) => host.stopPeer('stop-tasks')))
  for (const host of sim.hosts) host.directory = undefined
  sim.record(`${first.name}: the backup is restored`)
  first.directory = await restore(sim, first, backup.bytes, keys)
  operator.hasEarlierVersion = false
  operator.files = backup.files
  operator.wanted = backup.wanted
  for (const allow of allowPeers) allow()
  for (const host of others) {
    await operator.sleep(sim.time.between(500, 6_000))
    await operator.until(async () => ((await joinAgain(operator, host)) ? undefined : `${host.name} cannot join`))
  }
  repaired()
}

/** Resolves with false if no leader admitted the host. */
export async function joinAgain({ sim }: Operator, host: Host): Promise<boolean> {
  const { leader } = sim
  if (leader?.peer === undefined || !sim.network.reaches(host.name, leader.name) || host.isFull) return false
  try {
    // A leader that is killed never answers.
    const directory = await Promise.race([join(sim, host, leader.peer), pause(sim.time.clock, joinWithinMs)])
    if (directory === undefined) return false
    host.directory = directory
    host.startPeer()
    return true
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    sim.record(`${host.name} is not admitted: ${messageOf(error)}`)
    return false
  }
}
