/** Ends a stream that a manager serves from its own tables, once that manager has had no leader for a while. */

import { SkeinError } from '../../../base/errors.js'
import type { LeaderAbsence } from '../replica/leader-absence.js'

export async function* whileLed<Item>(
  absence: LeaderAbsence,
  signal: AbortSignal | undefined,
  open: (signal: AbortSignal) => AsyncIterable<Item>,
): AsyncGenerator<Item> {
  const leaderless = new AbortController()
  const release = absence.observe(() => leaderless.abort())
  // Release on abort too. If the reader abandons the generator between two items, `finally` never runs.
  signal?.addEventListener('abort', release, { once: true })
  try {
    yield* open(signal === undefined ? leaderless.signal : AbortSignal.any([signal, leaderless.signal]))
  } finally {
    release()
    signal?.removeEventListener('abort', release)
  }
  if (signal?.aborted) return
  // Callers of every release switch to another manager on this code.
  const message = 'this manager has lost the leader, and its data may be stale; use another manager'
  throw new SkeinError('ERR_SKEIN_UNREACHABLE', message, { address: 'none' })
}
