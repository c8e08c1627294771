/** Makes a backup from this manager's own tables. Every manager has the full state, so the leader need not do the work. */
import { setImmediate } from 'node:timers/promises'
import { backupBytes } from '../../backup/index.js'
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import type { PassphraseKey } from '../../security/index.js'
import type { Sealed } from '../../store/backup-rule.js'
import type { Store } from '../../store/store.js'

export interface BackupWorld {
  readonly clock: Clock
  readonly store: Pick<Store, 'view' | 'rows'>
  /** How long to wait for a leader. */
  readonly leaderWaitMs: number
  /** As `ControlWorld.linearizable`. */
  linearizable(deadlineMs: number): Promise<void>
  /** Decrypts a secret. @throws {SkeinError} ERR_SKEIN_CORRUPT */
  openSecret(secret: Sealed): Uint8Array
}

/**
 * Streams a consistent snapshot that includes every write acknowledged before the call.
 * @throws {SkeinError} ERR_SKEIN_NO_QUORUM, ERR_SKEIN_PRECONDITION (the cluster is still being founded), ERR_SKEIN_CORRUPT (a
 * secret cannot be decrypted)
 */
export async function* backup(
  world: BackupWorld,
  key: PassphraseKey,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  const { clock, store, leaderWaitMs, linearizable, openSecret } = world
  await linearizable(leaderWaitMs)
  const { cluster, version: index } = store.view()
  if (cluster === undefined)
    throw new SkeinError('ERR_SKEIN_PRECONDITION', 'the cluster is still being founded; try again', { what: 'founding' })
  const source = { cluster, index, rows: store.rows(), nowMs: clock.wallMs(), openSecret }
  for (const piece of backupBytes(source, key)) {
    if (signal?.aborted) return
    yield piece
    // Yield to the event loop between chunks, so that a fast reader cannot starve heartbeats and elections.
    await setImmediate()
  }
}
