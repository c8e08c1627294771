/** Locks a directory to one process. */
import { join } from 'node:path'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import { LevelStorage } from '../../base/storage/level-storage.js'

/** Name of the lock, next to the log and snapshots. Its contents are irrelevant. */
export const lockName = 'lock'

/**
 * Uses an empty LevelDB database as the lock, because Node has no file locks. The system releases it when the process exits, even
 * on SIGKILL. Unlike a pid file, it is safe against pid reuse.
 * @throws {SkeinError} ERR_SKEIN_DIR_IN_USE, ERR_SKEIN_DIR_UNUSABLE
 */
export async function lockDir(dir: string): Promise<() => Promise<void>> {
  const path = join(dir, lockName)
  try {
    // A power failure may have damaged the database. It holds no data, so recreate it.
    return release(await LevelStorage.open(path, { whenDamaged: 'empty' }))
  } catch (error) {
    if (isSkeinError(error, 'ERR_SKEIN_DIR_IN_USE')) {
      const message = `${dir} is in use by another running process; stop it first, or give this one a directory of its own`
      throw new SkeinError('ERR_SKEIN_DIR_IN_USE', message, { dir }, { cause: error })
    }
    throw error
  }
}

function release(storage: LevelStorage): () => Promise<void> {
  return () => storage.close()
}
