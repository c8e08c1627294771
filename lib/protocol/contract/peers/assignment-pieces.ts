/**
 * Splits an `Assignments` message, in which the leader tells a worker which tasks to run, into pieces of bounded size, and
 * reassembles it on the worker. Each spec is sent once per message. The message size limit therefore does not limit a worker's
 * tasks. Does no I/O.
 */
import { encodeBorrowed } from '../../../base/wire/codec.js'
import type { AssignedTask, Assignments } from './session.js'

type Spec = AssignedTask['spec']

export interface AssignmentPiece {
  /** Continues the list of specs that the message's earlier pieces began. */
  readonly specs: readonly Spec[]
  /** `spec` is an index into that list. */
  readonly set: readonly (Omit<AssignedTask, 'spec'> & { readonly spec: number })[]
  readonly remove: readonly string[]
  /** Only in a message's last piece. */
  readonly rest?: Omit<Assignments, 'set' | 'remove'>
}

/** A piece ends once it holds this much. Encoding it then takes a few milliseconds. */
const pieceBytes = 256 * 1024
/** Generous estimate of a task without its spec, or of an id to remove. */
const entryBytes = 128

/** Tasks that refer to the same spec object share one entry in `specs`. */
export function* piecesOf({ set, remove, ...rest }: Assignments): Generator<AssignmentPiece, void> {
  const numbers = new Map<Spec, number>()
  let piece = emptyPiece()
  let bytes = 0
  for (const entry of [...set, ...remove]) {
    if (bytes >= pieceBytes) {
      yield piece
      piece = emptyPiece()
      bytes = 0
    }
    bytes += entryBytes
    if (typeof entry === 'string') {
      piece.remove.push(entry)
      continue
    }
    let spec = numbers.get(entry.spec)
    if (spec === undefined) {
      spec = numbers.size
      numbers.set(entry.spec, spec)
      piece.specs.push(entry.spec)
      bytes += encodeBorrowed(entry.spec).length
    }
    piece.set.push({ ...entry, spec })
  }
  yield { ...piece, rest }
}

/** Yields a message once its last piece has arrived. */
export async function* joinPieces(stream: AsyncIterable<AssignmentPiece>): AsyncGenerator<Assignments, void, void> {
  let [specs, set, remove]: [Spec[], AssignedTask[], string[]] = [[], [], []]
  for await (const piece of stream) {
    specs.push(...piece.specs)
    for (const task of piece.set) set.push({ ...task, spec: specs[task.spec] as Spec })
    remove.push(...piece.remove)
    if (piece.rest === undefined) continue
    const message = { ...piece.rest, set, remove }
    ;[specs, set, remove] = [[], [], []]
    yield message
  }
}

function emptyPiece() {
  return { specs: [] as Spec[], set: [] as AssignmentPiece['set'][number][], remove: [] as string[] }
}
