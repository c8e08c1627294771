/**
 * Tests that a volume restore survives a crash of the source, the worker that stores the snapshot. Another worker runs PostgreSQL
 * on a real Docker engine, while a client inserts numbered rows.
 *
 * Each case starts a restore, and kills the source and its containers at one stage. `moments` lists the stages: fetching the
 * snapshot, saving an undo snapshot, overwriting the volume, reverting after a cancel, and starting the database. The source
 * restarts at once if it was killed during the fetch, and otherwise only after the restore. Unless it was cancelled, the restore
 * must finish with exactly the snapshot's rows, and is then undone. Either way, every acknowledged row must be back in the end,
 * and no temporary volume may remain.
 */
import { moments, testKillsDuringRestore } from './play.js'

await testKillsDuringRestore(moments.map((moment) => ['source', moment]))
