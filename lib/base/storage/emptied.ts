import { makeKey } from './keyspace.js'

/** Marks a database that was emptied after damage. The key stays until the database's owner removes it. */
export const emptiedKey: Uint8Array = makeKey('storage', 'emptied')

/** Keeps a new database from being empty, even if its owner never starts. */
export const createdKey: Uint8Array = makeKey('storage', 'created')
