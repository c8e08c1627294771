/** Backups of the cluster's state. */

export interface BackupOptions {
  /** Must not be empty. The backup cannot be restored without this passphrase. */
  readonly passphrase: string
  readonly signal?: AbortSignal
}
