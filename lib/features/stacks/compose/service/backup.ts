/**
 * Reads a Compose service's `x-skein-snapshots`, which schedules volume snapshots, and `x-skein-backup`, which sets how each
 * volume is read for off-site backups and can also schedule snapshots.
 */
import type { MountBackup } from '../../../../model/data/backup-mode.js'
import type { Mount } from '../../../../model/data/mount.js'
import type { VolumeBackup } from '../../../../model/data/volume-backup.js'
import { type Diagnostics, recordError } from '../diagnostics.js'
import { readCount, readDuration, readText, reportUnexpected, type YamlField } from '../fields.js'
import { mapOf, omitUndefined, recordOf, unlessEmpty } from '../readers.js'
import { readCommand } from './command.js'
import type { StackVolumes } from './volumes.js'

interface DeclaredBackupMode extends Omit<MountBackup, 'target'> {
  readonly field: YamlField
}

export interface FileBackup {
  readonly snapshots?: VolumeBackup
  /** By a volume's name in the file, or by a path in the container. */
  readonly modes?: Readonly<Record<string, DeclaredBackupMode>> | undefined
  readonly timeoutMs?: number | undefined
}

/**
 * @composeKeys services.x-skein-backup.volumes
 * - `command`, `timeout`: The backup stores the output of this command, which may run for the given time.
 * - `path`, `file`: The output is an archive that is restored into the subdirectory `path`, or one file that is restored as
 *   `file`.
 */
const readCommandKeys = mapOf({ command: readScript, path: readText, file: readText, timeout: readDuration })

/**
 * @composeKeys services.x-skein-backup services.x-skein-snapshots
 * - `cron`, `timezone`, `keep`: These give the schedule of the snapshots, its time zone, and the number to retain for each slot.
 * - `before`, `timeout`: This command runs in the task before each snapshot, and may run for the given time.
 */
const snapshotKeys = { cron: readText, timezone: readText, keep: readCount, before: readScript, timeout: readDuration }

/**
 * @composeKeys services.x-skein-backup
 * - `volumes`: This gives each volume a [backup mode](docs/guides/backup-modes.md): `pause`, `live`, `skip`, or a map with a
 *   command.
 */
const readKeys = mapOf({ ...snapshotKeys, volumes: recordOf(readMode) })

/** A cron expression, or a map. */
export function readSnapshots(field: YamlField, diagnostics: Diagnostics): VolumeBackup | undefined {
  if (field.source.kind === 'scalar') return { cron: field.source.text }
  const { cron, timeout: timeoutMs, ...rest } = mapOf(snapshotKeys)(field, diagnostics)
  if (cron === undefined) return recordError(field, 'missing `cron`, as "0 3 * * *"', diagnostics)
  return { cron, ...rest, ...omitUndefined({ timeoutMs }) }
}

/** A cron expression, or a map. */
export function readBackup(field: YamlField, diagnostics: Diagnostics): FileBackup | undefined {
  if (field.source.kind === 'scalar') return { snapshots: { cron: field.source.text } }
  const { cron, timeout: timeoutMs, volumes: modes, ...rest } = readKeys(field, diagnostics)
  if (cron !== undefined) return { snapshots: { cron, ...rest, ...omitUndefined({ timeoutMs }) }, modes, timeoutMs }
  if (modes === undefined) return recordError(field, 'missing `cron`, as "0 3 * * *"', diagnostics)
  if (unlessEmpty(rest) === undefined) return { modes, timeoutMs }
  const keys = Object.keys(rest).map((key) => `\`${key}\``)
  const reason = `missing \`cron\`, which schedules snapshots that pause the tasks; for off-site backups alone, remove ${keys.join(' and ')}`
  return recordError(field, reason, diagnostics)
}

/**
 * Resolves each volume's backup mode to its mount target. The result is sorted, so that reordering the file does not change the
 * spec.
 */
export function mountBackupsOf(
  { modes = {}, timeoutMs }: FileBackup,
  mounts: readonly Mount[],
  volumes: StackVolumes,
  diagnostics: Diagnostics,
): readonly MountBackup[] | undefined {
  const all = Object.entries(modes).flatMap(([key, { field, ...setting }]) => {
    const source = volumes.get(key)?.source
    const target = key.startsWith('/')
      ? key
      : source && mounts.find((each) => each.type === 'volume' && each.source === source)?.target
    if (target) return { target, ...(setting.mode === 'command' && omitUndefined({ timeoutMs })), ...setting }
    return (
      recordError(
        field,
        `the service mounts no volume ${key}; name one of its volumes, or a path in the container`,
        diagnostics,
      ) ?? []
    )
  })
  return unlessEmpty(all.sort((a, b) => (a.target < b.target ? -1 : 1)))
}

function readMode(field: YamlField, diagnostics: Diagnostics): DeclaredBackupMode | undefined {
  const { source } = field
  if (source.kind === 'map') {
    const { timeout, ...rest } = readCommandKeys(field, diagnostics)
    return { field, mode: 'command', ...omitUndefined({ ...rest, timeoutMs: timeout }) }
  }
  const mode = (['pause', 'live', 'skip'] as const).find((each) => source.kind === 'scalar' && source.text === each)
  return mode ? { field, mode } : reportUnexpected(field, 'pause, live, skip, or a map with `command`', diagnostics)
}

/** A text goes to a shell, as that of a health check does. */
function readScript(field: YamlField, diagnostics: Diagnostics): readonly string[] | undefined {
  const { source } = field
  return source.kind === 'scalar' && source.text.trim() !== '' ? ['/bin/sh', '-c', source.text] : readCommand(field, diagnostics)
}
