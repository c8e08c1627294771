import { makeKey } from './keyspace.js'

/** Marks a database that was emptied after damage. The key stays until the database's owner removes it. */
export const emptiedKey: Uint8Array = makeKey('storage', 'emptied')
