/**
 * Tests that a cancelled volume restore survives a crash. It is one case of the matrix in the all-*.test.ts files.
 *
 * PostgreSQL runs on a real Docker engine on the node `target`, while a client inserts numbered rows. The harness restores an
 * older snapshot over its volume, and cancels once overwriting has begun. While skein writes the previous data back (the stage
 * `syncing revert`), the harness kills that node and its containers, and restarts it. In the end, the table must hold every
 * acknowledged row, and no temporary volume may remain.
 */
import { testKillsDuringRestore } from './play.js'

await testKillsDuringRestore([['target', 'syncing revert']])
