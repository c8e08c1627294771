import { KeyStore, type RecordSealing } from '../../protocol/security/index.js'
import { readIdentity, stateDirAt } from '../directory/state-dir.js'

/**
 * Reads the cluster id and data key that decrypt a stopped manager's log and tables. Undefined if the directory lacks either.
 * @throws {SkeinError} ERR_SKEIN_LOCKED (no passphrase, or a wrong one), ERR_SKEIN_CORRUPT, ERR_SKEIN_DIR_UNUSABLE
 */
export async function dirSealing(path: string, passphrase: string | undefined): Promise<RecordSealing | undefined> {
  const identity = await readIdentity(stateDirAt(path))
  const keys = await new KeyStore(path).read(passphrase)
  return identity && keys?.dataKey && { cluster: identity.cluster, dataKey: keys.dataKey }
}
