/**
 * The child process that runs one manager in the chaos test. Takes its options as JSON in the first argument, and prints a JSON
 * line when ready. With Raft log limits as JSON in the second argument, it also reports snapshot restores and responds to queries
 * for digests of its state.
 */
import { createInterface } from 'node:readline'
import { createPeer, type PeerOptions } from '../../../lib/index.js'
import { type LogLimits, type OwnTables, readOwnTables, watchOwnTables } from './own-tables.js'
import { type ClockJump, shiftClocks } from './shiftable-clock.js'

export interface Ready {
  readonly address: string
  readonly invite?: string | undefined
}

/** Lines on standard input. */
export type PeerProcessCommand = ClockJump | { readonly request: 'tables' }
/** Lines on standard output. */
export type PeerProcessMessage = Ready | { readonly restored: true } | { readonly tables: OwnTables | null }

const send = (message: PeerProcessMessage): void => void process.stdout.write(`${JSON.stringify(message)}\n`)
const [, , options = '', limits] = process.argv

const jump = shiftClocks()
createInterface({ input: process.stdin }).on('line', async (line) => {
  const order = JSON.parse(line) as PeerProcessCommand
  if ('clock' in order) jump(order)
  else send({ tables: (await readOwnTables()) ?? null })
})
process.stdin.unref()
if (limits !== undefined) watchOwnTables(JSON.parse(limits) as LogLimits, () => send({ restored: true }))
const peer = await createPeer(JSON.parse(options) as PeerOptions)
process.once('SIGTERM', () => void peer.stop())
// Only the first manager's join string is needed. The call may fail after a restart into a broken cluster.
const invite = await peer.invite('manager', { deadlineMs: 1_000 }).catch(() => undefined)
send({ address: peer.address, invite })
const error = await peer.ended
if (error !== undefined) console.error(error)
process.exitCode = error === undefined ? 0 : 1
