/** A backup of this manager's own tables: any manager has all of them, so the leader is spared. */
import { setImmediate } from 'node:timers/promises'
import { backupBytes } from '../../backup/index.js'
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import type { Secret } from '../../model/secret.js'
import type { PassphraseKey } from '../../security/index.js'
import type { Store } from '../../store/store.js'

export interface BackupWorld {
  readonly clock: Clock
  readonly store: Pick<Store, 'view' | 'rows'>
  /** How long a leader is waited for. */
  readonly leaderWaitMs: number
  /** As `ControlWorld.linearizable`. */
  linearizable(deadlineMs: number): Promise<void>
  /** The value of a secret, in clear. @throws {SkeinError} ERR_SKEIN_CORRUPT */
  openSecret(secret: Secret): Uint8Array
}

/**
 * Holds every write that was acknowledged before the call, and is of one moment however long it is read.
 * @throws {SkeinError} ERR_SKEIN_NO_QUORUM, ERR_SKEIN_PRECONDITION (the cluster is still being founded), ERR_SKEIN_CORRUPT (a secret does not open)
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
  const source = { cluster, index, rows: store.rows(), nowMs: clock.wallMs(), openSecret: opener(openSecret) }
  for (const piece of backupBytes(source, key)) {
    if (signal?.aborted) return
    yield piece
    // Heartbeats and elections get their turn between pieces, also where the reader never waits.
    await setImmediate()
  }
}

function opener(open: BackupWorld['openSecret']): BackupWorld['openSecret'] {
  return (secret) => {
    try {
      return open(secret)
    } catch (cause) {
      const words = `secret ${secret.name}: it does not open with this cluster's key, and a backup without it would not be whole; remove it (skein secret rm), then create it again`
      throw new SkeinError('ERR_SKEIN_CORRUPT', words, { file: `secret ${secret.name}` }, { cause })
    }
  }
}
