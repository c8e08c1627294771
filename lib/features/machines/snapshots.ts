/**
 * Calls the `snapshot` and `restore` methods of an app's state machine without blocking the event loop for long. A checkpoint is
 * the stored form: recent command results followed by the app's chunks, split into pieces.
 */
import { types } from 'node:util'
import { abortable, whenAborted } from '../../base/async/abort.js'
import type { Clock } from '../../base/clock.js'
import { restoreFrom } from '../../base/machines/checks.js'
import { setImmediate } from '../../base/timers.js'
import { checkpointBytesMax } from '../../model/apps/machine.js'
import type { AnyMachine } from '../../protocol/contract/apps/machines.js'
import { CheckpointPieceWriter, chunksOf, lengthBytes } from './pieces.js'
import { MachineResults } from './results.js'

/** How long the app's code runs before it yields to the event loop, which Raft shares. */
export const sliceMs = 4
/**
 * A snapshot that yields nothing for this long is abandoned. Commands wait during a snapshot, and this lets them still meet the
 * default deadline.
 */
export const snapshotSilenceMs = 5_000

/**
 * Returns the pieces of a checkpoint.
 * @throws what the app throws, or an Error that says what is wrong with its snapshot
 */
export async function takeSnapshot(
  machine: AnyMachine,
  results: MachineResults,
  clock: Clock,
  signal: AbortSignal,
): Promise<readonly Uint8Array[]> {
  const writer = new CheckpointPieceWriter()
  writer.add(results.save())
  // `AbortSignal.any` would leave an entry in the manager's signal for every checkpoint.
  const over = new AbortController()
  const unwatch = whenAborted(signal, () => over.abort())
  let lastChunkMs = clock.now()
  const cancel = clock.every(snapshotSilenceMs / 10, () => {
    if (clock.now() - lastChunkMs >= snapshotSilenceMs) over.abort()
  })
  const collect = async (): Promise<void> => {
    const chunks: unknown = await machine.snapshot()
    if (types.isUint8Array(chunks)) throw new Error('expected an iterable of chunks; use a generator')
    for await (const chunk of withYields(chunks as AsyncIterable<unknown>, clock)) {
      if (over.signal.aborted) return
      if (!types.isUint8Array(chunk)) throw new Error(`expected each chunk as a Uint8Array, got ${typeof chunk}`)
      if (writer.sizeBytes + lengthBytes + chunk.length > checkpointBytesMax)
        throw new Error(`the state is larger than ${checkpointBytesMax} bytes`)
      writer.add(chunk)
      lastChunkMs = clock.now()
    }
  }
  try {
    await abortable(collect(), over.signal, 'snapshot')
    return writer.finish()
  } catch (error) {
    throw over.signal.aborted && !signal.aborted ? new Error(`it yielded nothing for ${snapshotSilenceMs} ms`) : error
  } finally {
    cancel()
    unwatch()
  }
}

/** Replaces the app's state, and returns the results that the checkpoint holds. @throws what the app throws */
export async function restoreSnapshot(
  machine: AnyMachine,
  pieces: readonly Uint8Array[],
  clock: Clock,
  version?: number,
): Promise<{ readonly results: MachineResults; readonly isUnread: boolean }> {
  const chunks = chunksOf(pieces)
  const results = MachineResults.load(chunks.next().value as Buffer)
  const outcome = await restoreFrom(withYields(chunks, clock), (all) =>
    machine.restore(all, version === undefined ? {} : { version }),
  )
  // `isUnread`: the app's `restore` returned without reading all the chunks.
  return { results, isUnread: outcome === 'unread' }
}

async function* withYields<T>(items: Iterable<T> | AsyncIterable<T>, clock: Clock): AsyncGenerator<T> {
  let untilMs = clock.now() + sliceMs
  for await (const item of items) {
    yield item
    if (clock.now() < untilMs) continue
    await setImmediate()
    untilMs = clock.now() + sliceMs
  }
}
