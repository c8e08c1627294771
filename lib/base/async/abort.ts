import { abortedError } from '../errors.js'

/**
 * Waits for `work` until `signal` aborts. The work is not cancelled, and a later result is ignored.
 * @throws {SkeinError} ERR_SKEIN_ABORTED (its cause is the signal's reason), or what `work` rejects with
 */
export function abortable<T>(work: Promise<T>, signal: AbortSignal, what: string): Promise<T> {
  return new Promise<T>((resolve, reject) => {
    const onAbort = (): void => {
      const cause: unknown = signal.reason
      reject(abortedError(what, `${what}: aborted`, cause))
    }
    const settled = (): void => signal.removeEventListener('abort', onAbort)
    if (signal.aborted) onAbort()
    else signal.addEventListener('abort', onAbort, { once: true })
    work.finally(settled).then(resolve, reject)
  })
}

/** Calls `callback` when the signal aborts, or at once if it has. Returns a function that unsubscribes. */
export function whenAborted(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (signal?.aborted) callback()
  else signal?.addEventListener('abort', callback, { once: true })
  return () => signal?.removeEventListener('abort', callback)
}
