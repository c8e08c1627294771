/** Takes a state machine's snapshot so that it holds exactly the state of the present moment, whichever form the machine gives it. */

import type { AnySnapshot, SnapshotChunks } from '../../../base/machines/snapshot-chunks.js'
import { isThenable } from '../../../base/user-code.js'

/** If this returns a promise, the caller must apply no command until it has settled. */
export function captureSnapshot(machine: { snapshot(): AnySnapshot }): SnapshotChunks | Promise<SnapshotChunks> {
  const chunks = machine.snapshot()
  if (isThenable(chunks)) return Promise.resolve(chunks).then(captureChunks)
  // The body of `async *snapshot` runs only while it is read. The tag also recognises a bound function.
  const isLazy = Object.prototype.toString.call(machine.snapshot) === '[object AsyncGeneratorFunction]'
  return isLazy ? collected(chunks) : captureChunks(chunks)
}

/** A generator may read the live state or reuse a buffer, so its chunks are copied now. An async iterable has captured its state. */
function captureChunks(chunks: SnapshotChunks): SnapshotChunks {
  const isObject = typeof chunks === 'object' && chunks !== null && !ArrayBuffer.isView(chunks)
  if (isObject && Symbol.asyncIterator in chunks) return chunks
  if (isObject && Symbol.iterator in chunks) return Array.from(chunks, copied)
  throw new TypeError('snapshot: expected an iterable of chunks, such as [bytes]')
}

async function collected(chunks: SnapshotChunks): Promise<SnapshotChunks> {
  const all: Uint8Array[] = []
  for await (const chunk of chunks) all.push(copied(chunk))
  return all
}

function copied(chunk: Uint8Array): Uint8Array {
  if (!ArrayBuffer.isView(chunk)) throw new TypeError(`snapshot: expected each chunk as a Uint8Array, got ${typeof chunk}`)
  return Buffer.from(chunk)
}
