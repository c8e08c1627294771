/**
 * Acquires one distributed lock, in the app's process. It queues a claim for the lock's name under one of the process's leases,
 * and waits for the leader to grant it. A timeout reports whether the lock was held or the cluster did not respond.
 */

import { whenAborted } from '../../base/async/abort.js'
import { Waits } from '../../base/async/waits.js'
import { timerMaxMs } from '../../base/clock.js'
import { abortedError, isSkeinError, SkeinError } from '../../base/errors.js'
import { makeId } from '../../base/ids.js'
import type { ClaimGrant, Lock, LockOptions } from '../../protocol/contract/apps/leases.js'
import { headOf } from '../../protocol/contract/call-options.js'
import { callClockOf, type HolderDeps } from './deps.js'
import { labelOf, slotsOf, termsOf, unexpectedOptionError } from './duty-options.js'
import type { LeasePool } from './lease-pool.js'
import { OwnClaim } from './own-claim.js'
import { type OwnLocks, releasedByApp } from './own-locks.js'

type Reason = 'held' | 'no-answer'

/** `waitMs` limits the wait for other holders. The cluster gets at least this long to respond, so a free lock is not missed. */
const responseMsMin = 2_000
const checkManagers = 'check that a majority of managers runs'

/** See `Locks.acquire`. */
export async function acquireLock(
  deps: HolderDeps,
  pool: LeasePool,
  own: OwnLocks,
  name: string,
  o: LockOptions | undefined,
): Promise<Lock> {
  const label = labelOf('lock', name)
  const { signal, deadlineMs } = headOf(label, o, ['leaseMs', 'waitMs', 'slots'])
  const terms = termsOf(label, o)
  const wanted = { name, kind: 'lock', ...slotsOf(label, o) } as const
  const waitMs = o?.waitMs ?? o?.deadlineMs ?? Number.POSITIVE_INFINITY
  if (typeof waitMs !== 'number' || !(waitMs >= 0))
    throw unexpectedOptionError(label, 'waitMs', 'expected milliseconds from 0', waitMs)
  const clock = callClockOf(deps)
  const { random } = deps
  const endMs = clock.now() + waitMs
  const responseTimeoutMs = Math.min(deadlineMs, Math.max(waitMs, responseMsMin))
  const givenUp = new Waits()
  const unlisten = whenAborted(signal, () => givenUp.abort(abortedError(label, `${label}: aborted`, signal?.reason)))
  const endWait = own.waits(givenUp)
  let cancelTimer: (() => void) | undefined
  const setDeadline = (afterMs: number, timeoutMs: number, reason: Reason, message: string): void => {
    cancelTimer?.()
    if (afterMs > timerMaxMs) return
    cancelTimer = clock.after(Math.max(0, afterMs), () =>
      givenUp.abort(timeout(label, timeoutMs, { reason }, `${label}: ${message}`)),
    )
  }
  const awaitResponse = (): void =>
    setDeadline(
      responseTimeoutMs,
      responseTimeoutMs,
      'no-answer',
      `the cluster did not respond within ${responseTimeoutMs} ms; ${checkManagers}`,
    )
  const awaitGrant = ({ grant }: OwnClaim): Promise<ClaimGrant | undefined> => {
    const message = `still held after ${waitMs} ms; raise waitMs, or find the holder with skein duty ls`
    setDeadline(Math.ceil(endMs - clock.now()), waitMs, 'held', message)
    return givenUp.for(grant)
  }
  let claim: OwnClaim | undefined
  try {
    // If the lease is lost during the wait, ask again under a new lease.
    for (;;) {
      givenUp.throwIfAborted()
      awaitResponse()
      claim = new OwnClaim(await givenUp.for(pool.getInOrder(terms)), makeId(random))
      // Without a time limit, time spent queued behind this process's other requests does not count towards the response timeout.
      // If the cluster is unresponsive meanwhile, the lease's expiry ends the wait.
      const isPatient = claim.lease.isCrowded && waitMs === Number.POSITIVE_INFINITY
      if (isPatient) cancelTimer?.()
      // With `ifFree`, the leader rejects the claim if the lock is held, instead of queueing it.
      const pending = claim.request({ ...wanted, ifFree: clock.now() >= endMs }, isPatient ? awaitResponse : undefined)
      const grant = (await givenUp.for(pending)) ?? (await awaitGrant(claim))
      givenUp.throwIfAborted()
      if (grant === undefined || claim.isEnded) continue
      return lockOf(name, grant, claim, own.holds(name, claim))
    }
  } catch (error) {
    void claim?.release(error)
    givenUp.throwIfAborted()
    throw toLockError(label, waitMs, responseTimeoutMs, error)
  } finally {
    cancelTimer?.()
    unlisten()
    endWait()
  }
}

/** Resolves to undefined if the lock is held. */
export async function unlessHeld(acquired: Promise<Lock>): Promise<Lock | undefined> {
  try {
    return await acquired
  } catch (error) {
    if (isSkeinError(error, 'ERR_SKEIN_TIMEOUT') && error.detail.reason === 'held') return undefined
    throw error
  }
}

function lockOf(name: string, { fence, slot = 0 }: ClaimGrant, claim: OwnClaim, signalOf: () => AbortSignal): Lock {
  const release = () => claim.release(releasedByApp)
  return {
    name,
    slot,
    fence: BigInt(fence),
    get signal() {
      return signalOf()
    },
    release,
    [Symbol.asyncDispose]: release,
  }
}

function toLockError(label: string, waitMs: number, responseTimeoutMs: number, error: unknown): unknown {
  // The leader does not send ERR_SKEIN_TIMEOUT itself, because callers retry that code.
  if (isSkeinError(error, 'ERR_SKEIN_PRECONDITION') && error.detail.what === 'held') {
    const { holder } = error.detail
    return timeout(label, waitMs, { reason: 'held', ...(holder !== undefined && { holder }) }, error.message)
  }
  // Only the opening of the lease was in doubt. The lock was not asked for.
  if (isSkeinError(error, 'ERR_SKEIN_OUTCOME_UNKNOWN') || isSkeinError(error, 'ERR_SKEIN_TIMEOUT'))
    return timeout(label, responseTimeoutMs, { reason: 'no-answer' }, `${label}: the cluster did not respond; ${checkManagers}`)
  if (!(error instanceof SkeinError) || namesLock(error, label)) return error
  return new SkeinError(error.code, `${label}: ${error.message}`, error.detail, { cause: error })
}

/** True if the error's message already names the lock. Rejections of a claim do; errors of the lease or the call do not. */
function namesLock(error: unknown, label: string): boolean {
  if (isSkeinError(error, 'ERR_SKEIN_OVER_QUOTA')) return error.detail.subject === label
  if (isSkeinError(error, 'ERR_SKEIN_TOO_LARGE')) return error.detail.what === 'claims'
  if (isSkeinError(error, 'ERR_SKEIN_INVALID_OPTION')) return error.detail.option === 'slots'
  return isSkeinError(error, 'ERR_SKEIN_ALREADY_EXISTS')
}

function timeout(what: string, timeoutMs: number, detail: { reason: Reason; holder?: string }, message: string): SkeinError {
  return new SkeinError('ERR_SKEIN_TIMEOUT', message, { what, timeoutMs, ...detail })
}
