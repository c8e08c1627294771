/** Splits a plan into commands of bounded size, because raft heartbeats share the thread and the link. */
import type { Op } from '../../protocol/store/command.js'

/** The limits of one command. Applying a full command blocks a manager for about 10 ms. */
export const taskOpsMax = 1_000
export const planChunkBytesMax = 256 * 1024

/** Generous estimate of an encoded operation without its tasks. */
const opBytes = 128

/** Packs the operations, in order, into as few commands as the limits allow. Large operations are split. */
export function chunksOf(ops: readonly Op[]): Op[][] {
  const chunks: Op[][] = []
  let chunk: Op[] = []
  let tasks = 0
  let bytes = 0
  for (const op of ops.flatMap(splitOp)) {
    const size = sizeOf(op)
    if (chunk.length > 0 && (tasks + size.tasks > taskOpsMax || bytes + size.bytes > planChunkBytesMax)) {
      chunks.push(chunk)
      chunk = []
      tasks = 0
      bytes = 0
    }
    chunk.push(op)
    tasks += size.tasks
    bytes += size.bytes
  }
  if (chunk.length > 0) chunks.push(chunk)
  return chunks
}

/** Tasks an operation touches, and an estimate of its encoded bytes. */
export function sizeOf(op: Op): { readonly tasks: number; readonly bytes: number } {
  const tasks = tasksOf(op)
  return { tasks, bytes: opBytes + tasks * bytesPerTask(op) }
}

function tasksOf(op: Op): number {
  switch (op.op) {
    case 'tasks.create':
      return op.slotTo - op.slotFrom + 1
    case 'tasks.assign':
    case 'tasks.desire':
    case 'tasks.remove':
      return op.tasks.length
    case 'tasks.observe':
      return op.updates.length
    default:
      return 1
  }
}

function bytesPerTask(op: Op): number {
  switch (op.op) {
    case 'tasks.assign':
      return 5 + 14 // a handle and a node id
    case 'tasks.desire':
    case 'tasks.remove':
      return 5
    case 'tasks.observe':
      // A reason repeats at most the message.
      return op.updates.reduce((most, { message, reason }) => Math.max(most, (32 + 3 * message.length) * (reason ? 2 : 1)), 0)
    default:
      return 0
  }
}

function splitOp(original: Op): Op[] {
  const op = original.op === 'tasks.assign' && original.tasks.length > taskOpsMax ? byNode(original) : original
  const perPiece = Math.max(1, Math.min(taskOpsMax, Math.floor((planChunkBytesMax - opBytes) / Math.max(1, bytesPerTask(op)))))
  const pieces: Op[] = []
  for (let from = 0; from < tasksOf(op); from += perPiece) pieces.push(pieceOf(op, from, from + perPiece))
  return pieces
}

/** Each command causes a message to each of its nodes, and their responses. A large assignment is therefore cut node by node. */
function byNode(op: Extract<Op, { op: 'tasks.assign' }>): Op {
  const ofNode = new Map<string, number[]>()
  for (const [at, node] of op.nodes.entries()) {
    const task = op.tasks[at] as number
    if (ofNode.get(node)?.push(task) === undefined) ofNode.set(node, [task])
  }
  const groups = [...ofNode]
  return { ...op, tasks: groups.flatMap(([, tasks]) => tasks), nodes: groups.flatMap(([node, tasks]) => tasks.map(() => node)) }
}

function pieceOf(op: Op, from: number, to: number): Op {
  switch (op.op) {
    case 'tasks.create':
      return { ...op, slotFrom: op.slotFrom + from, slotTo: Math.min(op.slotTo, op.slotFrom + to - 1) }
    case 'tasks.assign':
      return { ...op, tasks: op.tasks.slice(from, to), nodes: op.nodes.slice(from, to) }
    case 'tasks.desire':
    case 'tasks.remove':
      return { ...op, tasks: op.tasks.slice(from, to) }
    case 'tasks.observe':
      return { ...op, updates: op.updates.slice(from, to) }
    default:
      return op
  }
}
