/** Takes scheduled snapshots of the data that a service's tasks write, and keeps them on another node. */
export interface VolumeBackup {
  /** When a snapshot is taken: five fields like `30 3 * * *`, six with seconds first, or a name like `@daily`. */
  readonly cron: string
  /** The time zone of `cron`, such as `Europe/Berlin`. Default 'UTC'. */
  readonly timezone?: string
  /** The number of snapshots to retain for each slot. Default 3. */
  readonly keep?: number
  /** A command that runs in the task before each snapshot, such as a dump. If it fails, no snapshot is taken. */
  readonly before?: readonly string[]
  /** Milliseconds that `before` may run. Default 300,000. */
  readonly timeoutMs?: number
}

export const backupDefaults = { keep: 3, timeoutMs: 300_000 } as const
