/**
 * Tests that a volume restore survives a crash of the leader, which is the only manager. Two workers have real Docker engines:
 * one stores a snapshot, and the other runs PostgreSQL while a client inserts numbered rows.
 *
 * Each case starts a restore, kills the leader with SIGKILL at one stage, and restarts it. `moments` lists the stages: fetching
 * the snapshot, saving an undo snapshot, overwriting the volume, reverting after a cancel, and starting the database. Unless it
 * was cancelled, the restore must finish with exactly the snapshot's rows, and is then undone. Either way, every acknowledged row
 * must be back in the end, and no temporary volume may remain.
 */
import { moments, testKillsDuringRestore } from './play.js'

await testKillsDuringRestore(moments.map((moment) => ['leader', moment]))
