/**
 * Kills the leader at each stage ("moment") of a PostgreSQL volume restore. The database must end up with exactly the snapshot's
 * rows or, if the restore was cancelled, its previous rows.
 */
import { moments, playKills } from './play.js'

await playKills(moments.map((moment) => ['leader', moment]))
