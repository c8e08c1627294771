/**
 * One case of the matrix in the all-*.test.ts files: the database's node is killed while a cancelled volume restore writes the
 * previous data back. PostgreSQL must lose no acknowledged row.
 */
import { testKillsDuringRestore } from './play.js'

await testKillsDuringRestore([['target', 'syncing revert']])
