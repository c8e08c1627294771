/**
 * `skein server add --restore`: bootstraps a cluster from an off-site backup, which the code calls a "run". The user's machine
 * reads the backup storage, so the servers get neither its credentials nor the passphrase.
 */
import { systemClock } from '../../base/system.js'
import { rejectNonBooleans } from '../../control/client/workflow.js'
import { backupRunInfoOf, openSource, warningsOf } from '../../features/rebuild/open-source.js'
import { differenceOf, type RunRequest, type RunRestoreHeader, restoreMarkerFile } from '../../peer/offline/restore-marker.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { RunSource } from '../../protocol/contract/data/off-site.js'
import type { RestoreVolumesOptions } from '../../protocol/contract/data/rebuild.js'
import type { InspectedServer } from './inspect.js'
import { type Shell, serverError } from './ssh.js'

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
 * at the same restore.
 * @throws {SkeinError} ERR_SKEIN_SERVER, and the errors of opening a backup
 * @internal
 */
export async function openBootstrapBackup(
  o: RestoreServersOptions,
  servers: readonly InspectedServer[],
  signal: AbortSignal | undefined,
) {
  const { rehearse: isRehearsal = false, skipCompletedJobs, onProgress, run: requested, ...source } = o
  rejectNonBooleans('addServers', { rehearse: isRehearsal, skipCompletedJobs })
  const earlier = await earlierRun(servers, { url: source.url, run: requested, isRehearsal, skipCompletedJobs })
  const run = await openSource('addServers: restore', { ...source, run: earlier ?? requested, signal }, systemClock)
  return {
    summary: `${earlier ? 'resume the' : 'bootstrap a new cluster as a'} ${isRehearsal ? 'test restore' : 'restore'} of the backup ${run.name}`,
    notes: [
      ...warningsOf(run),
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
    /** Call when all servers have joined. */
    finish: (cluster: Cluster) => cluster.rebuild.restoreVolumes({ ...source, signal, onProgress }),
  }
}

async function earlierRun(servers: readonly InspectedServer[], requested: RunRequest): Promise<string | undefined> {
  const members = servers.filter(({ info }) => info.identity?.cluster)
  const read = ({ shell, info }: InspectedServer) =>
    shell.run('cat "$1" 2>/dev/null || true', { args: [`${info.dir}/${restoreMarkerFile}`] })
  const [text] = (await Promise.all(members.map(read))).filter(Boolean)
  const marker = text === undefined ? undefined : (JSON.parse(text) as RunRequest)
  const difference = marker && differenceOf(marker, requested)
  if (members[0] === undefined || (marker !== undefined && difference === undefined)) return marker?.run
  const { target, dir, identity } = members[0].info
  const message = `${dir} belongs to the cluster ${identity?.cluster}${difference ? `, which was restored ${difference}` : ''}; restore onto other servers, or empty this one with skein server rm --purge`
  throw serverError(target, 'other-cluster', message)
}
