/** Validates a spec's `backup`, the schedule of its volume snapshots. */
import { cronFault, defaultTimezone, timezoneFault } from '../../apps/cron.js'
import { dataOf } from '../../data/volume.js'
import { invalidSpecError } from '../../validate.js'
import type { ResolvedServiceSpec, ServiceSpec } from '../service.js'

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkBackup({ backup, backupModes = [] }: ServiceSpec, resolved: ResolvedServiceSpec): void {
  if (backup === undefined) return
  const { cron, timezone = defaultTimezone, before } = backup
  const cronError = cronFault(cron)
  if (cronError !== undefined) throw invalidSpecError('backup.cron', cronError, cron)
  const timezoneError = timezoneFault(timezone)
  if (timezoneError !== undefined) throw invalidSpecError('backup.timezone', timezoneError, timezone)
  if (before !== undefined && !before[0]?.trim())
    throw invalidSpecError('backup.before', 'expected a program and its arguments, like ["redis-cli", "save"]', undefined)
  if (resolved.mode.job !== undefined || resolved.mode.isGlobal)
    throw invalidSpecError('backup', 'only the data of a replicated service is copied; remove it', undefined)
  // Snapshots cover only data that is bound to a node, meaning that the cluster records which node has it. Any off-site backup
  // mode but `skip` binds its path, even an image's VOLUME that the spec does not mount.
  const isBoundByMode = backupModes.some(({ mode }) => mode !== 'skip')
  // Otherwise replica 1 must have a bound, writable mount. 'new' is a placeholder for the service id.
  if (!isBoundByMode && !dataOf(resolved, 'new', 1).some(({ binds, isWritten }) => binds && isWritten))
    throw invalidSpecError(
      'backup',
      'the tasks write no data that is bound to a node; mount a named volume, or remove it',
      undefined,
    )
}
