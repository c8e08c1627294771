/**
 * The mover: a program that reads and writes volume data for moves, snapshots, exports and imports. It runs in a helper
 * container, because the peer may lack permissions on the data.
 *
 * Usage: `node skein-mover.js SOCKET ROOT…`, where each root is a mounted volume or host path. GRAFTS lists the volumes mounted
 * inside a root. Each connection carries one command, then its input, and gets frames in return.
 */

import { once } from 'node:events'
import { chmodSync, lstatSync, readdirSync, statfsSync } from 'node:fs'
import { createServer, type Socket } from 'node:net'
import { pipeline } from 'node:stream/promises'
import { handlesAttributes } from './attributes.js'
import { changesIn, frameOf, framesOf, type MirrorChange, PermanentMirrorError } from './changes.js'
import { commandBytes, type MoverCommand, type RootLook } from './commands.js'
import { surveyDisk } from './disk-space.js'
import { rejectAttributes } from './find-attributes.js'
import { peekAt } from './peek.js'
import { MirrorReceiver } from './receiver.js'
import { RemoteIndex } from './remote-index.js'
import { removeTree } from './remove-tree.js'
import { checkSeals, writeSeals } from './seal.js'
import { sendChanges } from './send.js'
import { walkTrees } from './walk.js'

const [socketPath = '', ...roots] = process.argv.slice(2)
/** A checkout or a new file system brings these into a directory that has no data. */
const placeholders = new Set(['.gitkeep', '.gitignore', '.keep', 'lost+found'])
const end: MirrorChange = { type: 'end', totalBytes: 0, changedBytes: 0 }
const nestedMounts = new Map(JSON.parse(process.env.GRAFTS ?? '[]') as readonly [string, string][])
const receiver = new MirrorReceiver(roots, nestedMounts)
/** When this mover sends, its record of the receiver's files. */
let remote = new RemoteIndex()
let queueTail: Promise<unknown> = Promise.resolve()
// The mover lives as long as the peer's `hold` connection. This timer covers a peer that dies before it connects.
const connectTimeout = setTimeout(() => process.exit(1), 60_000)

createServer({ allowHalfOpen: true, highWaterMark: 1024 * 1024 }, (socket) => void serve(socket).catch(() => socket.destroy()))
  // The socket's directory keeps other users out.
  .listen(socketPath, () => chmodSync(socketPath, 0o777))

async function serve(socket: Socket): Promise<void> {
  socket.on('error', () => {}) // the reads and writes below fail too
  let line: Buffer | null = socket.read(commandBytes)
  for (; line === null; line = socket.read(commandBytes)) await once(socket, 'readable')
  const command = JSON.parse(line.toString()) as MoverCommand
  if (command.type === 'hold') {
    clearTimeout(connectTimeout)
    for (const event of ['end', 'close']) socket.on(event, () => process.exit(0))
    socket.resume()
  } else queueTail = queueTail.then(() => pipeline(respond(command, socket), socket)).catch(() => socket.destroy())
}

async function* respond(command: MoverCommand, socket: Socket): AsyncGenerator<Buffer> {
  try {
    yield* framesOf(carryOut(command, changesIn(socket.iterator({ destroyOnReturn: false }))))
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (!(error instanceof PermanentMirrorError) && (code === undefined || socket.destroyed)) throw error
    const isFull = code === 'ENOSPC' || code === 'EDQUOT'
    // Managers recognise "the disk is full"; see `model/legacy-text/transfer`, which the mover cannot import.
    const reason = isFull ? 'the disk is full; free some space there' : message
    // The receiver passes a sender's rejection on.
    yield frameOf({ type: 'refusal', why: command.type === 'send' ? `${command.node}: ${reason}` : reason })
    // Closing with unread input would reset the connection before the peer has read the refusal.
    socket.resume()
  }
}

/**
 * A copy takes two movers. The receiver's `list` of files goes to the sender's `learn`, and then each pass pipes the differences
 * from `send` to `receive`. `isEarly` means that another pass may follow.
 *
 * `look`, `peek` and `survey` report whether the roots hold data, whether they hold a database, and their disk usage. `seal`
 * writes a snapshot's checksums, `check` verifies them, and `clear` deletes the roots.
 */
async function* carryOut(command: MoverCommand, input: AsyncIterable<MirrorChange>): AsyncGenerator<MirrorChange> {
  if (command.type === 'list') return yield* receiver.inventory()
  if (command.type === 'receive') return yield* receiver.receive(input, command.bytesMax)
  if (command.type === 'send') {
    // Managers recognise this text; see `model/legacy-text/transfer`, which the mover cannot import.
    if (!handlesAttributes() && !(await rejectAttributes([...roots, ...nestedMounts.values()])))
      yield {
        type: 'warning',
        text: `ACLs and extended attributes are not kept, because Node.js on ${command.node} lacks node:ffi`,
      }
    return yield* sendChanges(roots, remote, { ...command, nestedMounts })
  }
  if (command.type === 'learn') remote = await RemoteIndex.of(input)
  if (command.type === 'look') yield { type: 'data', at: 0, bytes: Buffer.from(JSON.stringify(roots.map(inspectRoot))) }
  if (command.type === 'peek')
    yield {
      type: 'data',
      at: 0,
      bytes: Buffer.from(JSON.stringify(await Promise.all(roots.map((root) => peekAt(root, command.markers))))),
    }
  if (command.type === 'survey')
    yield { type: 'data', at: 0, bytes: Buffer.from(JSON.stringify(surveyDisk(roots, nestedMounts))) }
  if (command.type === 'seal') writeSeals(roots)
  if (command.type === 'check') checkSeals(roots)
  if (command.type === 'clear') {
    // The walk refuses a root with another file system in it.
    for (const _found of walkTrees(roots));
    for (const root of roots) removeTree(Buffer.from(root).toString('latin1'))
  }
  yield end
}

function inspectRoot(root: string): RootLook {
  const stats = lstatSync(root, { bigint: true, throwIfNoEntry: false })
  if (stats === undefined) return { state: 'missing', identity: '' }
  const isEmpty = stats.isDirectory() && readdirSync(root).every((name) => placeholders.has(name))
  const holds = isEmpty ? 'nothing' : stats.isDirectory() ? 'files' : 'one-file'
  const top = { holds, mode: Number(stats.mode) & 0o7777, uid: Number(stats.uid), gid: Number(stats.gid) } as const
  const disk = stats.isDirectory() ? statfsSync(root) : undefined
  return {
    state: isEmpty ? 'empty' : 'data',
    identity: `${stats.ino} ${stats.ctimeNs}`,
    top,
    ...(disk && { diskBytes: disk.blocks * disk.bsize }),
  }
}
