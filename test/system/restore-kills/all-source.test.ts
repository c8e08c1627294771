/**
 * Kills the node that stores the snapshot at each stage ("moment") of a PostgreSQL volume restore. The database must end up with
 * exactly the snapshot's rows or, if the restore was cancelled, its previous rows.
 */
import { moments, testKillsDuringRestore } from './play.js'

await testKillsDuringRestore(moments.map((moment) => ['source', moment]))
