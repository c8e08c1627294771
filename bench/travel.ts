/**
 * How fast images and data travel between nodes. Needs root, the Debian packages of .ci/run, rsync and openssh-server.
 * `--megabytes N` sets the image's size, and a volume has five times that.
 */
import { enterLab } from '../test/support/engine.js'
import { machine, print, readArguments, rowsOrFault } from './report.js'
import { imageRows } from './travel/images.js'
import { moveRows } from './travel/moves.js'

const args = process.argv.slice(2)
const sizeAt = args.indexOf('--megabytes')
const megabytes = sizeAt === -1 ? 200 : Number(args.splice(sizeAt, 2)[1])
if (!Number.isInteger(megabytes) || megabytes < 1) throw new Error('--megabytes: expected a whole number from 1')
const { format, runs } = readArguments(args, 3)

const lab = await enterLab({ isMeasuring: true })
const rows = [
  ...(await rowsOrFault('images', () => imageRows(lab, megabytes, runs))),
  ...(await rowsOrFault('moves', () => moveRows(lab, 5 * megabytes, runs))),
]
const note = `Images hold random bytes, and count until a container runs on each node. Rival: Debian's registry with TLS, and for moves rsync -aS over ssh, then sync. Medians of ${runs} runs.`
print({ machine: machine(), rows }, format, [note])
