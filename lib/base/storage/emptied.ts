/** Marker keys with which a peer's local LevelDB database detects and records that it has lost its contents. */
import { makeKey } from './keyspace.js'

/** Marks a database that was emptied after damage. The key stays until the database's owner removes it. */
export const emptiedKey: Uint8Array = makeKey('storage', 'emptied')

/** Written to each new database, so that an empty database indicates damage even if its owner never wrote anything. */
export const createdKey: Uint8Array = makeKey('storage', 'created')
