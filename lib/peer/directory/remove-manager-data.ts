import type { Storage } from '../../base/storage/storage.js'
import { forgetTables } from '../../protocol/store/forget-tables.js'
import { removeRaftDir, type StateDir } from './state-dir.js'

/**
 * Deletes the Raft log and tables of a former manager. If interrupted, it runs again at the next start.
 * @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_STORAGE
 */
export async function forgetManagersData(dir: StateDir | undefined, storage: Storage): Promise<void> {
  if (dir !== undefined) await removeRaftDir(dir)
  await forgetTables(storage)
}
