/** The marker by which a directory remembers its off-site run, so that the same restore can be repeated for ever. Pure. */
import type { BackupRunInfo } from '../../features/backup/index.js'

export const restoreMarkerFile = 'restored-run.json'

/** What a repeated call has to agree with. */
export interface RunRequest {
  readonly url: string
  readonly run?: string | undefined
  readonly isRehearsal: boolean
  readonly skipCompletedJobs?: boolean | undefined
}

export interface RunFounding {
  readonly dir: string
  readonly name: string
  readonly url: string
  readonly key: Uint8Array
  readonly facts: BackupRunInfo
  readonly skipCompletedJobs?: boolean | undefined
}

export function differenceOf(
  marker: RunRequest,
  { url, run = marker.run, isRehearsal, skipCompletedJobs }: RunRequest,
): string | undefined {
  if (url.replace(/\/+$/, '') !== marker.url.replace(/\/+$/, '')) return `from ${marker.url}`
  if (run !== marker.run) return `from the backup ${marker.run}`
  if (skipCompletedJobs && !marker.skipCompletedJobs) return 'without --skip-completed-jobs'
  return isRehearsal && !marker.isRehearsal ? 'without --rehearse' : undefined
}

/** The first line of the input of `skein server found-from-run`. The run's backup of the state follows it. */
export type RunRestoreHeader = Pick<RunFounding, 'url' | 'facts' | 'skipCompletedJobs'> & { readonly key: string }
