import { abortable } from '../../base/async/abort.js'
import type { Clock } from '../../base/clock.js'
import { noResponseError, stallTolerantTimeout } from '../../overlay/transport/lateness.js'

/**
 * Sleeps for `delayMs`, and rejects if the signal aborts first.
 * @throws {SkeinError} ERR_SKEIN_ABORTED
 */
export async function pauseOrThrow(clock: Clock, delayMs: number, signal: AbortSignal): Promise<void> {
  const over = Promise.withResolvers<void>()
  const cancel = clock.after(delayMs, () => over.resolve())
  try {
    await abortable(over.promise, signal, 'pause')
  } finally {
    cancel()
  }
}

/**
 * Waits for `work` with a timeout. A stall of this process is not held against the other end. `what` names the call in errors.
 * @throws {SkeinError} ERR_SKEIN_TIMEOUT, ERR_SKEIN_ABORTED, or what `work` rejects with
 */
export async function responseWithin<T>(
  clock: Clock,
  timeoutMs: number,
  work: Promise<T>,
  signal: AbortSignal | undefined,
  what: string,
): Promise<T> {
  const late = Promise.withResolvers<never>()
  const cancel = stallTolerantTimeout(clock, timeoutMs, () => late.reject(noResponseError(what, timeoutMs)))
  try {
    const result = Promise.race([work, late.promise])
    return await (signal === undefined ? result : abortable(result, signal, what))
  } finally {
    cancel()
  }
}
