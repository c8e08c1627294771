import { compareBytes } from '../../base/bytes.js'
import { keysUnder } from '../../base/storage/keyspace.js'
import type { Storage, Write } from '../../base/storage/storage.js'

/** The prefix of all keys that the store writes to local storage. */
export const tablesRoot = 'store'
const keysPerBatch = 500

/**
 * Deletes the store's local data except the key `retainedKey`, for example after a demotion. Run it again if it was interrupted.
 * @throws {SkeinError} ERR_SKEIN_STORAGE
 */
export async function forgetTables(storage: Storage, retainedKey?: Uint8Array): Promise<void> {
  let writes: Write[] = []
  for await (const { key } of storage.range(keysUnder(tablesRoot))) {
    if (retainedKey !== undefined && compareBytes(key, retainedKey) === 0) continue
    writes.push({ type: 'delete', key })
    if (writes.length < keysPerBatch) continue
    await storage.batch(writes, { sync: false })
    writes = []
  }
  if (writes.length > 0) await storage.batch(writes, { sync: false })
}
