/** How off-site backups read each mount of a service. Pure. */
import { posix } from 'node:path'

/** How off-site backups read a volume. See docs/guides/backup-modes.md. */
export type BackupMode = 'pause' | 'live' | 'skip' | 'command'

/** The backup mode of one mount. It applies to off-site backups; snapshots always pause the tasks. */
export interface MountBackup {
  /** The mount's path in the container. It may also be a VOLUME of the image, which any mode but `skip` then binds to its node. */
  readonly target: string
  /**
   * `pause` copies the files while the tasks are paused. `live` reads them while the tasks run, which is unsafe for databases.
   * `skip` leaves the volume out, and it starts empty after disaster recovery. `command` stores the output of `command`.
   */
  readonly mode: BackupMode
  /** Runs in the task, and prints an uncompressed tar archive of the directory `$SKEIN_BACKUP_DIR`. Required with the mode `command`. */
  readonly command?: readonly string[]
  /** The subdirectory of the volume into which the command's archive is restored. Default: the top of the volume. */
  readonly path?: string
  /** The command prints one file instead of an archive. It is restored at this path, relative to the volume. */
  readonly file?: string
  /** Milliseconds that the command may take, without the time that it waits for the backup target. Default 3,600,000. */
  readonly timeoutMs?: number
}

export const backupModes = ['pause', 'live', 'skip', 'command'] as const
export const defaultCommandTimeoutMs = 3_600_000
/**
 * How long the backup command of a service outside the `default` namespace may go without output. A backup finishes only with its
 * last volume, so a command that hangs must not run for its whole timeout.
 */
export const tenantSilenceMs = 3_600_000

/** What a service's spec says about a mount or an image's VOLUME. Undefined means the default, which is `pause`. */
export function mountBackupAt(spec: { readonly backupModes?: readonly MountBackup[] }, target: string): MountBackup | undefined {
  return spec.backupModes?.find((each) => posix.resolve('/', each.target) === posix.resolve('/', target))
}
