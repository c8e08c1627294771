/** Checks the results of an app's state machine, for both `replicate` and `skein/raft`. */
import { dismissPromise, kindOf } from '../user-code.js'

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

/** Calls `restore`, and resolves with `unread` if there were chunks and it took none. @throws what `restore` throws */
export async function restoreFrom(
  chunks: AsyncGenerator<Uint8Array>,
  restore: (chunks: AsyncIterable<Uint8Array>) => unknown,
): Promise<'read' | 'unread'> {
  const first = await chunks.next()
  let isRead = first.done === true
  async function* all(): AsyncGenerator<Uint8Array> {
    isRead = true
    try {
      if (!first.done) yield first.value
      yield* chunks
    } finally {
      await chunks.return(undefined)
    }
  }
  try {
    await restore(all())
    return isRead ? 'read' : 'unread'
  } finally {
    if (!isRead) await chunks.return(undefined)
  }
}
