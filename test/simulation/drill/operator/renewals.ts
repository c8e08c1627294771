/**
 * Bootstraps the cluster of the drill (the chaos test of examples/shop), and runs the two steps that replace every peer: the
 * upgrade and the restore. Each follows its page of the manual. `desk` is the host on which commands run.
 */

import { rmSync, writeFileSync } from 'node:fs'
import { type Host, peerDir } from '../site/host.js'
import { BrokenPromise } from '../transcript.js'
import { backupFile, saveCluster, withPassphrase } from './backups.js'
import type { Operator } from './operator.js'
import { waitForData } from './remedies.js'

/** The desk's peer starts alone, on an empty or a restored directory. The others join it. */
export async function bootstrapCluster(operator: Operator): Promise<void> {
  const { desk, site } = operator
  desk.join = undefined
  desk.peer.start()
  await operator.waitForPeer()
  const join = (await operator.insist(['invite', 'manager', '--quiet'])).stdout.trim()
  for (const host of site.hosts.filter((each) => each !== desk)) {
    host.join = join
    host.peer.start()
  }
  await operator.waitForCluster()
}

/** Upgrades one peer at a time, as in docs/guides/upgrade.md. Each stop counts as the loss of a host. */
export async function upgrade(operator: Operator): Promise<void> {
  const { checker, site, transcript } = operator
  await saveCluster(operator)
  const { hosts } = site
  const readLevel = async () => (await operator.read<{ level: number }>('status'))?.level
  const levelBefore = await readLevel()
  // Pin the cache to the host that has its data, for the duration of the upgrade.
  const constraint = `node.name==${checker.data.owners.cart}`
  await operator.insist(['service', 'update', 'shop_cache', '--constraint-add', constraint])
  for (const host of hosts) {
    operator.desk = hosts.find((each) => each !== host) ?? host
    // Tells the checker to tolerate failures on this host until `repaired` is called.
    const repaired = checker.journal.disturb('host', host.name)
    transcript.record(`  ${host.name}: the old peer stops`)
    await host.peer.stop()
    host.release = 'current'
    host.peer.start()
    transcript.record(`  ${host.name}: the new peer starts`)
    repaired()
    await operator.waitForCluster()
    await operator.waitUntil('the shop answers', () => checker.findUnserved())
  }
  // The cluster's feature level rises once all managers run the new release.
  await operator.waitUntil('the level has risen', async () => {
    const level = await readLevel()
    return level !== undefined && level !== levelBefore ? undefined : `it is ${level}`
  })
  await operator.insist(['service', 'update', 'shop_cache', '--constraint-rm', constraint])
}

/**
 * Replaces the cluster with one restored from the last backup, as in docs/guides/backup.md. The shop returns to its configuration
 * at that time.
 */
export async function restore(operator: Operator): Promise<void> {
  const { backup, desk, checker, site } = operator
  if (backup === undefined) throw new Error('there is no backup')
  const repaired = checker.journal.disturb('cluster')
  await Promise.all(site.hosts.map(stopOldCluster))
  writeFileSync(desk.pathOf(backupFile), backup.bytes, { mode: 0o644 })
  desk.makePeerDir()
  const args = ['restore', backupFile, '--dir', peerDir, '--name', desk.name]
  const { code } = await operator.probe(args, { ...withPassphrase, asPeer: true })
  if (code !== 0) throw new BrokenPromise('truth', `the backup exited 0, but its restore exits ${code}`)
  // Reset what the drill expects to its state at the time of the backup.
  operator.shop = backup.shop
  operator.built = new Set(backup.built)
  operator.earlierApps = [...backup.earlierApps]
  operator.mayBeRolledBack = true
  checker.journal.record('deploy app', backup.isRolledBack ? 'failed' : 'succeeded')
  await bootstrapCluster(operator)
  // Wait for the database (`order`) and the cache (`cart`), running any commands that skein suggests to find their data.
  await Promise.all([waitForData(operator, 'order'), waitForData(operator, 'cart')])
  repaired()
}

/** The manual's commands for cleaning up after a peer that ran with `--keep-tasks`. */
const removeLeftoverContainers = `docker ps -aq --filter label=skein.node.id | xargs -r docker stop | xargs -r docker rm
docker network prune --force --filter label=skein.node.id
docker volume ls -q --filter label=skein.files | xargs -r docker volume rm
rm -rf /dev/shm/skein-container-*`

async function stopOldCluster(host: Host): Promise<void> {
  await host.peer.stop()
  if (host.keepsTasks) await host.run(['sh', '-c', removeLeftoverContainers])
  rmSync(host.pathOf(peerDir), { recursive: true })
  rmSync(host.pathOf(backupFile), { force: true })
}
