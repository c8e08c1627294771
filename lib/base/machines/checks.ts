/**
 * Catches mistakes in the codec and the snapshot `restore` of an app's replicated state machine, so that a replica does not
 * silently lose commands. Both `replicate` and `skein/raft` use these checks.
 *
 * `dismissPromise` tells whether a value is a promise, and if so keeps its rejection from going unhandled.
 */
import { setImmediate } from '../timers.js'
import { dismissPromise, kindOf, warnProcess } from '../user-code.js'

export const unreadSnapshot =
  'restore returned without reading its snapshot, so this replica may lack confirmed commands. Read the chunks with `for await` in an async function, then restart this peer'

/** The message for a result of `encode` that is not bytes. */
export function notBytes(encoded: unknown): string {
  dismissPromise(encoded)
  return `codec.encode returned ${kindOf(encoded)}; return a Uint8Array, such as Buffer.from(text)`
}

/** @throws {TypeError} if `decode` returned a promise, which `apply` would take for the command */
export function checkDecoded<C>(command: C): C {
  if (dismissPromise(command)) throw new TypeError('codec.decode returned a promise; make it synchronous')
  return command
}

/**
 * Passes a snapshot's chunks to the app's `restore`. If `restore` returns while it is still reading, as after a forgotten
 * `await`, this waits for as long as the reading makes progress. Resolves with `unread` if that late reading stalls halfway, or
 * if there were chunks and `restore` read none.
 * @throws what `restore` throws
 */
export async function restoreFrom(
  chunks: AsyncGenerator<Uint8Array>,
  restore: (chunks: AsyncIterable<Uint8Array>) => unknown,
): Promise<'read' | 'unread'> {
  let next = chunks.next()
  const isEmpty = (await next).done === true
  // `steps` measures progress. It rises when a chunk is handed out, and again when the next one is requested.
  const reader = { hasBegun: false, hasEnded: false, steps: 0 }
  async function* all(): AsyncGenerator<Uint8Array> {
    reader.hasBegun = true
    try {
      for (let chunk = await next; !chunk.done; chunk = await next) {
        reader.steps++
        yield chunk.value
        reader.steps++
        next = chunks.next()
      }
    } finally {
      reader.hasEnded = true
      await chunks.return(undefined)
    }
  }
  try {
    await restore(all())
    if (!reader.hasBegun) return isEmpty ? 'read' : 'unread'
    if (reader.hasEnded) return 'read'
    const atReturn = reader.steps
    for (let seen = -1; seen < reader.steps;) {
      seen = reader.steps
      await next
      await setImmediate()
    }
    // `restore` has read the chunks that it needs, without closing the iterator.
    if (!reader.hasEnded && reader.steps === atReturn) return 'read'
    warnProcess(
      'restore returned while it was still reading its snapshot, which can lose confirmed commands; add the missing await',
    )
    return reader.hasEnded ? 'read' : 'unread'
  } finally {
    if (!reader.hasBegun) await chunks.return(undefined)
  }
}
