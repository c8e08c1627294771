/** Creates the data directories of simulated peers: by bootstrapping a cluster, by joining one, or from a backup. */

import { makeId } from '../../../../lib/base/ids.js'
import { seededRandom, shuffle } from '../../../../lib/base/random.js'
import { writeFirstLog } from '../../../../lib/control/manager/replica/first-log.js'
import { BackupReader, headBytes, RestoredTables, readHead } from '../../../../lib/features/backup/index.js'
import { type PlannedFounder, planFounder } from '../../../../lib/peer/offline/founder-dir.js'
import { certificateLifetimes, issueFrom, parseJoinString } from '../../../../lib/protocol/security/index.js'
import { bindingBytes, provePossession } from '../../../../lib/protocol/security/possession.js'
import { Directory, raftDir } from './directory.js'
import type { Host } from './host.js'
import type { Peer } from './peer.js'
import type { Site } from './site.js'
import { epochMs } from './time.js'

/** A fixed key, because deriving one from a passphrase takes longer than a whole simulation run. */
export const backupKey = { salt: new Uint8Array(16), key: new Uint8Array(32).fill(7) }

const planned: PlannedFounder[] = []
/** Caches certificates by cluster and node. Issuing them again would take about 5% of the time of a pairwise test case. */
const issued = new Map<string, Uint8Array>()

/** The keys of `count` clusters. They are made outside virtual time and shared by all seeds. */
export async function clusterKeys(count: number): Promise<PlannedFounder[]> {
  while (planned.length < count)
    planned.push(await planFounder({ dir: '', name: '', nowMs: epochMs, random: seededRandom(planned.length) }))
  return planned.slice(0, count)
}

/** Bootstraps a cluster of three managers. Its feature level then rises to that of their release. */
export function bootstrapCluster(
  { hosts, time }: Pick<Site, 'hosts' | 'time'>,
  { cluster, dataKey, access, keys }: PlannedFounder,
  idRandom = time.random,
): void {
  const members = shuffle(time.random, hosts).map(({ name, address }, at) => {
    const id = makeId(idRandom)
    const subject = { cluster, role: 'manager', id } as const
    const certificate =
      issued.get(cluster + id) ??
      issueFrom(access, { cluster, dataKey, nowMs: epochMs }, subject, keys.keys.publicKey, certificateLifetimes.nodeMs)
    issued.set(cluster + id, certificate)
    return { id, raftId: at + 1, certificate, name, address, availability: 'active', labels: {} } as const
  })
  const managers = members.map(({ id, address }) => ({ node: id, address }))
  for (const { id: node, raftId, name } of members) {
    const host = hosts.find((each) => each.name === name) as Host
    host.directory = new Directory({ node, cluster, raftId, dataKey, managers, founding: { access, members } })
  }
}

/**
 * Sends one join request to the leader, without retries.
 * @throws as `JoinServer.join`
 */
export async function join({ time }: Site, { name, address }: Host, { manager }: Peer): Promise<Directory> {
  const { keys } = (planned[0] as PlannedFounder).keys
  const [id, binding, { publicKey }] = [makeId(time.random), new Uint8Array(bindingBytes), keys]
  const { secret } = parseJoinString(manager.invite('manager')).token
  const proof = provePossession(keys, { purpose: 'join', id, publicKey, binding })
  const request = { id, role: 'manager', secret, name, address, availability: 'active', labels: {}, publicKey, proof } as const
  const { trust, raftId = 0, dataKey = new Uint8Array(), managers } = await manager.joining().join(request, binding)
  return new Directory({ node: id, cluster: trust.cluster, raftId, dataKey, managers })
}

/** Does the same as `restoreBackup`, but in memory. */
export async function restore({ time }: Site, { name }: Host, backup: Uint8Array, keys: PlannedFounder): Promise<Directory> {
  const { cluster, dataKey, node } = keys
  const line = backup.subarray(0, headBytes)
  const founder = { ...keys, node: { ...node, name }, nowMs: time.clock.wallMs(), random: time.random }
  const [tables, reader] = [
    new RestoredTables(readHead(line, 'backup'), founder),
    new BackupReader(backupKey.key, line, 'backup'),
  ]
  for (const row of reader.push(backup.subarray(headBytes))) tables.take(row)
  reader.finish()
  const { id, raftId } = node
  const directory = new Directory({ node: id, cluster, raftId, dataKey, managers: [] })
  await writeFirstLog(tables.finish('backup'), { dir: raftDir, files: directory.files, raftId, sealing: { cluster, dataKey } })
  return directory
}
