/**
 * Defines the marker file that records which off-site backup (a "run") a data directory was restored from. It makes a restore
 * idempotent: repeating the same request does nothing, and a different request is rejected. Does no I/O.
 */
import type { BackupRunInfo } from '../../features/backup/index.js'

export const restoreMarkerFile = 'restored-run.json'

/** The options that a repeated restore must match. */
export interface RunRequest {
  readonly url: string
  readonly run?: string | undefined
  /** True for a test restore (`--rehearse`), which keeps services paused. */
  readonly isRehearsal: boolean
  readonly skipCompletedJobs?: boolean | undefined
}

/** The inputs for bootstrapping a cluster from an off-site backup. */
export interface RunFounding {
  readonly dir: string
  readonly name: string
  readonly url: string
  readonly key: Uint8Array
  readonly facts: BackupRunInfo
  readonly skipCompletedJobs?: boolean | undefined
}

/**
 * Describes how the recorded restore differs from the requested one, as a phrase for an error message. Undefined if they are
 * compatible.
 */
export function differenceOf(
  marker: RunRequest,
  { url, run = marker.run, isRehearsal, skipCompletedJobs }: RunRequest,
): string | undefined {
  if (url.replace(/\/+$/, '') !== marker.url.replace(/\/+$/, '')) return `from ${marker.url}`
  if (run !== marker.run) return `from the backup ${marker.run}`
  if (skipCompletedJobs === (marker.skipCompletedJobs === false))
    return `${skipCompletedJobs ? 'with' : 'without'} --no-skip-completed-jobs`
  return isRehearsal && !marker.isRehearsal ? 'without --rehearse' : undefined
}

/** The first line of the input of `skein server found-from-run`. The backup of the cluster state follows it. */
export type RunRestoreHeader = Pick<RunFounding, 'url' | 'facts' | 'skipCompletedJobs'> & { readonly key: string }
