/**
 * `skein server add --restore`: bootstraps a cluster from an off-site backup, which the code calls a "run". The user's machine
 * reads the backup storage, so the servers get neither its credentials nor the passphrase.
 */
import { systemClock } from '../../base/system.js'
import { rejectNonBooleans } from '../../control/client/workflow.js'
import { listBackups } from '../../features/backup/stored-runs.js'
import { backupRunInfoOf, openSource, warningsOf } from '../../features/rebuild/open-source.js'
import type { RunRestoreHeader } from '../../peer/offline/restore-marker.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { RunSource } from '../../protocol/contract/data/off-site.js'
import type { RestoreVolumesOptions } from '../../protocol/contract/data/rebuild.js'
import type { InspectedServer } from './inspect.js'
import type { Shell } from './ssh.js'
import {
  checkTakeover,
  findResumed,
  type HasQuorum,
  membersAmong,
  returnInnerData,
  unusedDataWarnings,
  withSurvivors,
} from './survivors.js'

/** The off-site backup from which `addServers` bootstraps the cluster. */
export interface RestoreServersOptions extends Omit<RunSource, 'signal'>, Pick<RestoreVolumesOptions, 'onProgress'> {
  /** Keeps services, schedules, ACME and the webhook paused until `rebuild.endRehearsal`. Default false. */
  readonly rehearse?: boolean | undefined
  /** Keeps the work that had completed from running again. Default true. */
  readonly skipCompletedJobs?: boolean | undefined
}

/** @internal */
export type BootstrapBackup = Awaited<ReturnType<typeof openBootstrapBackup>>

/**
 * Opens the backup before any server is changed. If the servers already belong to a cluster, it must come from an earlier attempt
 * at the same restore, or be the backup's own cluster without a quorum.
 * @throws {SkeinError} ERR_SKEIN_SERVER, and the errors of opening a backup
 * @internal
 */
export async function openBootstrapBackup(
  o: RestoreServersOptions,
  inspected: readonly InspectedServer[],
  hasQuorum: HasQuorum,
  signal: AbortSignal | undefined,
) {
  const { rehearse: isRehearsal = false, skipCompletedJobs, onProgress, run: requested, ...source } = o
  rejectNonBooleans('addServers', { rehearse: isRehearsal, skipCompletedJobs })
  const request = { url: source.url, run: requested, isRehearsal, skipCompletedJobs }
  const members = await membersAmong(inspected)
  const hasBackups = async (cluster: string) =>
    (await listBackups({ url: source.url, s3: source.s3, signal })).some((each) => each.cluster === cluster)
  const resumed = await findResumed(members, request, hasBackups, hasQuorum)
  const earlier = resumed?.marker?.run
  const run = await openSource('addServers: restore', { ...source, run: earlier ?? requested, signal }, systemClock)
  const { cluster, volumes, missing, withoutData } = run.manifest
  const others = members.filter((each) => each.cluster !== resumed?.cluster)
  // A test restore stays one, also if the command is repeated without that option.
  const isOfRehearsal = isRehearsal || resumed?.marker?.isRehearsal === true
  await checkTakeover(others, { cluster, requested: request, servers: inspected, isOfRehearsal }, hasQuorum)
  const servers = isOfRehearsal ? inspected : await withSurvivors(inspected, cluster)
  const keepOn = servers.flatMap(({ info }) => info.survivor?.name ?? [])
  const isLate = resumed !== undefined && keepOn.length > 0
  return {
    servers,
    summary: `${earlier ? 'resume the' : 'bootstrap a new cluster as a'} ${isRehearsal ? 'test restore' : 'restore'} of the backup ${run.name}`,
    notes: [
      ...warningsOf(run),
      ...(isLate ? ["data that an earlier attempt has restored stays in use, and a survivor's copy of it is only kept"] : []),
      'a backup does not include server settings; give those again, such as --acme-email and --trusted-proxy',
    ],
    /** Fills the first server's directory, and resolves with the warnings of the restore. */
    async prepare(shell: Shell, dir: string, name: string): Promise<readonly string[]> {
      const head: RunRestoreHeader = {
        url: source.url,
        key: Buffer.from(run.key.key).toString('base64'),
        facts: backupRunInfoOf(run, isRehearsal),
        skipCompletedJobs,
      }
      async function* input(): AsyncGenerator<Uint8Array> {
        yield Buffer.from(`${JSON.stringify(head)}\n`)
        yield* run.state(signal)
      }
      const lines = await shell.run('skein server found-from-run --dir "$1" --name "$2"', { args: [dir, name], input: input() })
      return lines.split('\n').filter(Boolean)
    },
    /** Call when all servers have joined. Resolves with warnings. */
    async finish(client: Cluster): Promise<readonly string[]> {
      // A survivor may have the only copy of what the backup lacks.
      const bindings = [...[...volumes, ...missing].map(({ binding }) => binding), ...withoutData]
      for (const server of servers) await returnInnerData(server, bindings)
      await client.rebuild.restoreVolumes({ ...source, signal, onProgress, keepOn })
      return isLate ? await unusedDataWarnings(client, volumes, keepOn, signal) : []
    },
  }
}
