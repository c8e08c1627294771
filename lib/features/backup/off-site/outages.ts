/**
 * Lets an off-site backup wait while its target (the bucket or directory) is down. Starting over would pause the services and
 * upload everything again.
 */
import type { Clock } from '../../../base/clock.js'
import { SkeinError } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import { retry } from '../../../base/retry.js'
import { notifyListener } from '../../../base/user-code.js'
import { type ObjectStore, targetFault, throwIfAborted } from './target.js'

/** How long each request is retried. It is well below the hour after which an unfinished backup counts as abandoned. */
const outageMaxMs = 15 * 60_000
const retryAfterMs = 10_000

const outages = new WeakSet<SkeinError>()

/** Creates an error that is marked as transient, unlike those for wrong credentials or a full disk. */
export function targetOutage(location: string, reason: string, cause?: unknown): SkeinError {
  const error = targetFault(location, reason, cause)
  outages.add(error)
  return error
}

/** Writes and listings are retried during an outage. Deletions are not, since a backup can do without them. */
export function withOutageRetries(target: ObjectStore, clock: Clock, onRetry?: (error: SkeinError) => void): ObjectStore {
  // Parallel uploads meet the same outage, which is reported once.
  let isReported = false
  async function retried<T>(request: () => Promise<T>, signal: AbortSignal | undefined): Promise<T> {
    const endMs = clock.now() + outageMaxMs
    const result = await retry(request, async (error) => {
      if (!(error instanceof SkeinError && outages.has(error)) || clock.now() >= endMs) throw error
      if (!isReported) notifyListener('onRetry', onRetry, error)
      isReported = true
      await pause(clock, retryAfterMs, signal)
      throwIfAborted(signal)
    })
    isReported = false
    return result
  }
  return {
    ...target,
    put: (key, parts, signal) => retried(() => target.put(key, parts, signal), signal),
    list: (prefix, signal) => retried(() => target.list(prefix, signal), signal),
  }
}
