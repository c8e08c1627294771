/** Sets, changes or removes the passphrase on a stopped peer's keys. */

import { access } from 'node:fs/promises'
import { join } from 'node:path'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import { LevelStorage } from '../../base/storage/level-storage.js'
import { KeyStore } from '../../protocol/security/index.js'
import { removeControlFile } from '../directory/control-file-location.js'
import { preservingOwner } from '../directory/owner.js'

/**
 * Encrypts the directory's keys, so that a peer needs the passphrase to start. Pass `old` to change the passphrase.
 * @throws {SkeinError} ERR_SKEIN_LOCKED (already encrypted, and `old` is missing or wrong), ERR_SKEIN_INVALID_OPTION (no keys
 * there), ERR_SKEIN_DIR_IN_USE, ERR_SKEIN_CORRUPT, ERR_SKEIN_DIR_UNUSABLE
 */
export async function lockPeerDir(dir: string, passphrase: string, old?: string): Promise<void> {
  if (old === undefined && (await new KeyStore(dir).isLocked())) {
    const message = `the keys in ${dir} are locked already; \`skein lock --change\` gives them another passphrase`
    throw new SkeinError('ERR_SKEIN_LOCKED', message, { dir, tried: false })
  }
  await preservingOwner(dir, () => changePassphrase(dir, old, passphrase))
}

/** Takes the passphrase off. @throws {SkeinError} as `lockPeerDir`; ERR_SKEIN_PRECONDITION when there is none */
export async function unlockPeerDir(dir: string, passphrase: string): Promise<void> {
  if (!(await new KeyStore(dir).isLocked()))
    throw new SkeinError('ERR_SKEIN_PRECONDITION', `the keys in ${dir} are not locked`, {
      what: 'lock',
      reason: 'not-applicable',
    })
  await preservingOwner(dir, () => changePassphrase(dir, passphrase, undefined))
}

async function changePassphrase(dir: string, old: string | undefined, next: string | undefined): Promise<void> {
  const lock = await acquireDirLock(dir)
  try {
    const store = new KeyStore(dir)
    const keys = await store.read(old)
    if (keys === undefined) {
      throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${dir}: no keys are there; give the data directory of a peer`, {
        option: 'dir',
        got: dir,
      })
    }
    await store.setPassphrase(next)
    await store.write(keys)
    // A killed peer may have left a key in the control file. The next start writes a new one.
    await removeControlFile({ path: dir })
  } finally {
    await lock?.close()
  }
}

/** The database's lock is the directory's lock: while it is held no peer can start on it, nor write its keys. */
async function acquireDirLock(dir: string): Promise<LevelStorage | undefined> {
  const db = join(dir, 'db')
  const isThere = await access(db).then(
    () => true,
    () => false, // no database: no peer runs on it
  )
  try {
    return isThere ? await LevelStorage.open(db) : undefined
  } catch (error) {
    if (!isSkeinError(error, 'ERR_SKEIN_DIR_IN_USE')) throw error
    throw new SkeinError('ERR_SKEIN_DIR_IN_USE', `a peer runs on ${dir}; stop it first`, { dir }, { cause: error })
  }
}
