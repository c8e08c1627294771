import { raceLasting } from '../../../base/async/race-lasting.js'
import type { Clock } from '../../../base/clock.js'
import { SkeinError } from '../../../base/errors.js'
import type { RaftId } from '../../core/index.js'
import type { RaftEvent } from '../role-events.js'

export interface TakeoverWatch {
  readonly to: RaftId
  readonly timeoutMs: number
  readonly clock: Clock
  observe(listener: (event: RaftEvent) => void): () => void
  /** Rejects when the runner ends, which cancels the wait. */
  readonly over: Promise<never>
}

/**
 * Waits for a Raft leadership transfer, and resolves once `to` is known to lead.
 * @throws {SkeinError} ERR_SKEIN_TIMEOUT
 */
export async function waitForTakeover({ to, timeoutMs, clock, observe, over }: TakeoverWatch): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>()
  const unsubscribe = observe((event) => {
    if (event.type === 'role' && event.leader === to) resolve()
  })
  const cancel = clock.after(timeoutMs, () =>
    reject(new SkeinError('ERR_SKEIN_TIMEOUT', `raft id ${to} did not take over`, { what: 'transferLeadership', timeoutMs })),
  )
  try {
    await raceLasting(promise, over)
  } finally {
    cancel()
    unsubscribe()
  }
}
