/**
 * The snapshots and backups from which a volume can be restored. By default, tasks are paused while their volume is copied, so
 * there is also advice for when that takes too long.
 */

/** A snapshot or an off-site backup that holds a volume's data. */
export interface RestorePoint {
  /** A `snapshot` is on a node of the cluster, and a `backup` is off site. */
  readonly kind: 'snapshot' | 'backup'
  /** The snapshot's id for `--copy`, or the backup's name for `--run`. */
  readonly id: string
  /** When the snapshot was taken, or when the backup began. */
  readonly takenAt: Date
  /** The name of the node that has the snapshot. */
  readonly nodeName?: string
  /** Set for a snapshot whose node is not ready. */
  readonly isUnreachable?: boolean
  /** How long the tasks were paused for it. Absent if none was paused, or if an earlier release took it. */
  readonly pausedMs?: number
}

/** A pause of this length raises an alert, because clients and health checks begin to time out. */
export const longPauseMs = 5_000

export const modesAdvice =
  'set a backup mode in x-skein-backup.volumes: command for a database, live for plain files, or skip; these need no pause and no temporary snapshot'

/** Modes apply only to off-site backups. */
export const snapshotModesAdvice = `replace the snapshots with off-site backups, and ${modesAdvice}`

export function pauseText(pausedMs: number): string {
  return pausedMs < 1_000 ? `${pausedMs} ms` : `${(pausedMs / 1_000).toFixed(1)} s`
}
