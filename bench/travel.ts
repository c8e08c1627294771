/**
 * How fast images and data travel between nodes. Needs root, the Debian packages of .ci/run, rsync, openssh-server and restic.
 * `--megabytes N` sets the image's size, a volume has five times that, and the database 25 times.
 * `--only images`, `moves`, `off-site` or `database` runs one part.
 */

import { enterLab } from '../test/support/engine.js'
import { machine, print, type Row, readArguments, rowsOrFault } from './report.js'
import { databaseRows } from './travel/database.js'
import { imageRows } from './travel/images.js'
import { moveRows } from './travel/moves.js'
import { offSiteRows } from './travel/off-site.js'

const args = process.argv.slice(2)
const sizeAt = args.indexOf('--megabytes')
const megabytes = sizeAt === -1 ? 200 : Number(args.splice(sizeAt, 2)[1])
if (!Number.isInteger(megabytes) || megabytes < 1) throw new Error('--megabytes: expected a whole number from 1')
const onlyAt = args.indexOf('--only')
const parts = {
  images: () => imageRows(lab, megabytes, runs),
  moves: () => moveRows(lab, 5 * megabytes, runs),
  'off-site': () => offSiteRows(lab, 5 * megabytes, runs),
  database: () => databaseRows(lab, 25 * megabytes, runs),
}
const only = onlyAt === -1 ? undefined : (args.splice(onlyAt, 2)[1] ?? '')
if (only !== undefined && !(only in parts)) throw new Error(`--only: expected one of ${Object.keys(parts).join(', ')}`)
const { format, runs } = readArguments(args, 3)

const lab = await enterLab({ isMeasuring: true })
const rows: Row[] = []
for (const [name, measure] of Object.entries(parts)) if (name === (only ?? name)) rows.push(...(await rowsOrFault(name, measure)))
const note = `Images hold random bytes, and count until a container runs on each node. Rival: Debian's registry with TLS, and for moves rsync -aS over ssh, then sync; for off-site backups restic, and for the database pg_basebackup through gzip -1, to the same rclone server. Medians of ${runs} runs.`
print({ machine: machine(), rows }, format, [note])
