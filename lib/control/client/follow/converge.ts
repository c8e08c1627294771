/** Builds the async iterable of progress updates that `services.converge` returns. */
import { setImmediate } from '../../../base/timers.js'
import type { Followed, Progress } from '../../../protocol/contract/watch.js'

/** Yields the progress of one goal. @throws the error with which the goal fails */
export async function* progressOf(updates: AsyncIterable<Followed>): AsyncGenerator<Progress> {
  for await (const followed of updates) {
    if (followed.state === 'failed') throw followed.error
    yield followed.progress
  }
}

/**
 * Calls `warn` if the steps are awaited and then not iterated. A real `then` could wait instead, but it would also consume the
 * steps that an async function returns.
 */
export function warnIfOnlyAwaited(steps: AsyncIterable<Progress>, warn: () => void): AsyncIterable<Progress> {
  let needsWarning = true
  async function* watched(): AsyncGenerator<Progress> {
    needsWarning = false
    yield* steps
  }
  const check = (): void => {
    if (needsWarning) warn()
    needsWarning = false
  }
  return Object.defineProperty(watched(), 'then', { get: () => void setImmediate().then(check) })
}
