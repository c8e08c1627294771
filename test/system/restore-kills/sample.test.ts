/**
 * One case of the matrix in the all-*.test.ts files: the database's node is killed while a cancelled volume restore writes the
 * previous data back. PostgreSQL must lose no acknowledged row.
 */
import { playKills } from './play.js'

await playKills([['target', 'syncing revert']])
