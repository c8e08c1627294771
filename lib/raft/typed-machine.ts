/**
 * Adapts a typed state machine to the runner. Also replicates results for exactly-once retries, and the ids of removed members.
 */
import type { AnySnapshot, SnapshotChunks } from '../base/machines/snapshot-chunks.js'
import { decode, encode } from '../base/wire/codec.js'
import { anything, array, badMessage, bytes, natural, string } from '../base/wire/decode.js'
import type { RaftId } from './core/index.js'
import type { EntryPosition, StateMachine as RunnerStateMachine } from './runner/index.js'
import { readTuple } from './wal/index.js'

/**
 * A deterministic machine in memory, fed with the same commands in the same order on every peer. It is handed over empty
 * each time its peer is opened: snapshot and log fill it again.
 */
export interface StateMachine<C, R, Snapshot extends AnySnapshot = SnapshotChunks> {
  /** Converts commands to the bytes in the log, and back. Both are synchronous. A proposer decodes its command once more, as a check. */
  readonly codec: { encode(command: C): Uint8Array; decode(bytes: Uint8Array): C }
  /** Must be synchronous and deterministic. The result goes to the proposer. Throwing stops the peer. A promise is not awaited. */
  apply(command: C, at: EntryPosition): R
  /**
   * Returns the state as chunks of under 64 MiB. An array or a generator is read at once. For a promise or an `async *snapshot`, no
   * command is applied until it has finished, within a minute. Any other async iterable is read while `apply` goes on, so it must
   * have captured the state before it is returned.
   */
  snapshot(): Snapshot
  /** Replaces the whole state by that of a snapshot. Read the chunks with `for await`. */
  restore(chunks: AsyncIterable<Uint8Array>): Promise<void>
}

/** The app's machine together with its codec. */
export interface CommandMachine<R> {
  apply(command: Uint8Array, at: EntryPosition): R
  /** See `captureSnapshot`. */
  snapshot(): SnapshotChunks | Promise<SnapshotChunks>
  restore(chunks: AsyncGenerator<Uint8Array>): Promise<void>
}

/** Results of this many commands with a request id are remembered; the oldest go first. The same on every peer, or replicas would differ. */
export const requestsRemembered = 10_000

const valueLimitBytes = 64 * 1024 * 1024
/** Bytes of results per snapshot chunk, well below the chunk size limit. */
const resultsChunkBytes = 8 * 1024 * 1024
const requestsTag = 1
const stateTag = 2
const removedTag = 3
const nothing = new Uint8Array(0)

/** Encodes a log entry from the request id and the encoded command. */
export function encodeRequest(command: Uint8Array, requestId: string | undefined): Uint8Array {
  return encode([requestId ?? null, command])
}

/**
 * Wraps the typed machine for the runner. A repeated request id returns the first result without applying the command again
 * (thesis §6.3). Snapshots include the remembered results.
 */
export class TypedMachine<R> implements RunnerStateMachine<AnySnapshot> {
  readonly appliedIndex = 0
  readonly #machine: CommandMachine<R>
  /** Results by request id, encoded: what a retry gets is the same before and after a restart. */
  readonly #results = new Map<string, Uint8Array>()
  /** Members removed as of the last applied entry. `Raft` updates the set, and snapshots include it. */
  readonly removed = new Set<RaftId>()

  constructor(machine: CommandMachine<R>) {
    this.#machine = machine
  }

  apply(data: Uint8Array, at: EntryPosition): R {
    const [id, command] = readTuple(decode(data, valueLimitBytes), 2, 'entry')
    // Logs of earlier versions may hold ids that are not strings. Throwing here would stop every peer.
    const requestId = typeof id === 'string' ? id : undefined
    const before = requestId === undefined ? undefined : this.#results.get(requestId)
    if (before !== undefined) return decodeResult(before) as R
    const result = this.#machine.apply(bytes(command, 'entry.command'), at)
    if (requestId !== undefined) this.#remember(requestId, encodeResult(result))
    return result
  }

  applied(): void {
    // The machine is in memory, so there is nothing to persist.
  }

  snapshot(): SnapshotChunks | Promise<SnapshotChunks> {
    const removed = [...this.removed]
    const results = [...this.#results]
    const state = this.#machine.snapshot()
    return state instanceof Promise ? state.then((chunks) => tagged(removed, results, chunks)) : tagged(removed, results, state)
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const extras: SnapshotExtras = { results: [], removed: [] }
    await this.#machine.restore(stateChunksOf(chunks, extras))
    this.#results.clear()
    for (const [requestId, result] of extras.results) this.#results.set(requestId, result)
    this.removed.clear()
    for (const id of extras.removed) this.removed.add(id)
  }

  #remember(requestId: string, result: Uint8Array): void {
    this.#results.set(requestId, result)
    if (this.#results.size <= requestsRemembered) return
    const [oldest] = this.#results.keys()
    if (oldest !== undefined) this.#results.delete(oldest)
  }
}

/** What a snapshot contains in addition to the machine's own state. */
interface SnapshotExtras {
  readonly results: (readonly [string, Uint8Array])[]
  readonly removed: RaftId[]
}

async function* tagged(
  removed: readonly RaftId[],
  results: readonly (readonly [string, Uint8Array])[],
  state: SnapshotChunks,
): AsyncGenerator<Uint8Array> {
  if (removed.length > 0) yield Buffer.concat([Buffer.of(removedTag), encode(removed)])
  for (const some of inChunks(results)) yield Buffer.concat([Buffer.of(requestsTag), encode(some)])
  for await (const chunk of state) yield Buffer.concat([Buffer.of(stateTag), chunk])
}

function* inChunks(results: readonly (readonly [string, Uint8Array])[]): Generator<readonly (readonly [string, Uint8Array])[]> {
  let [from, sizeBytes] = [0, 0]
  for (const [at, [id, result]] of results.entries()) {
    if (at > from && sizeBytes + result.length > resultsChunkBytes) {
      yield results.slice(from, at)
      from = at
      sizeBytes = 0
    }
    sizeBytes += id.length + result.length
  }
  if (from < results.length) yield results.slice(from)
}

/** Yields the machine's own chunks. The results and removed ids, which precede them, are collected in the second argument. */
async function* stateChunksOf(
  chunks: AsyncIterable<Uint8Array>,
  { results, removed }: SnapshotExtras,
): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    const body = chunk.subarray(1)
    if (chunk[0] === stateTag) yield body
    else if (chunk[0] === requestsTag) results.push(...readResults(body))
    else if (chunk[0] === removedTag) removed.push(...readRemoved(body))
    else throw badMessage('snapshot', 'a chunk of members, requests or state', chunk[0])
  }
}

function readResults(body: Uint8Array): readonly (readonly [string, Uint8Array])[] {
  return array(anything)(decode(body, valueLimitBytes), 'snapshot.requests').map((each) => {
    const [requestId, result] = readTuple(each, 2, 'snapshot.requests')
    return [string(requestId, 'snapshot.requests'), bytes(result, 'snapshot.requests')] as const
  })
}

function readRemoved(body: Uint8Array): readonly RaftId[] {
  return array(natural)(decode(body, valueLimitBytes), 'snapshot.removed')
}

/** A result that cannot be encoded, such as a cycle, is stored as undefined. Throwing would stop every peer at every start. */
function encodeResult(result: unknown): Uint8Array {
  if (result === undefined) return nothing
  try {
    return encode(result)
  } catch {
    return nothing
  }
}

/** A result that cannot be decoded, such as an invalid date, becomes undefined. Existing logs may contain such results. */
function decodeResult(result: Uint8Array): unknown {
  if (result.length === 0) return undefined
  try {
    return decode(result, valueLimitBytes)
  } catch {
    return undefined
  }
}
