/**
 * The interface of the code that keeps renewing one lease with the leader. A process holds its locks, singletons and jobs under
 * such a lease. The renewer runs on the app's event loop, or in a worker thread with `thread: true`.
 */
import { SkeinError } from '../../base/errors.js'
import type { ClaimGrant } from '../../protocol/contract/apps/leases.js'
import type { MethodParams, MethodResult, StreamMethod } from '../../protocol/contract/control.js'

export interface LeaseTerms {
  readonly ttlMs: number
  /** True if `ttlMs` is a default and not the app's choice. The leader then lengthens it if the cluster's elections are slow. */
  readonly mayExtend: boolean
}

/** What the last successful renewal has established. */
export interface Renewal {
  /** The holder trusts the lease until this time. */
  readonly untilMs: number
  /** The leader's wall clock, less the holder's monotonic clock. */
  readonly wallOffsetMs: number
  /** When the renewal was sent, if its response said that the lease has no keys. Otherwise minus infinity. */
  readonly keylessMs: number
}

export interface LeaseRenewalListener {
  granted(grant: ClaimGrant): void
  renewed?(renewal: Renewal): void
  /** Called before the leader is informed. */
  ended(reason: unknown): void
}

export interface LeaseRenewal {
  readonly id: string
  readonly ttlMs: number
  readonly signal: AbortSignal
  readonly renewal: Renewal
  start(listener: LeaseRenewalListener): void
  /** If the lease may have expired on the leader, this ends it locally and returns false. */
  isLive(): boolean
  /**
   * Reads a stream of the leader across elections, until the lease ends or `signal` aborts. With a thread, `isLive` passes the
   * items that have arrived to `take`, so they also reach an app that blocks its event loop.
   * @throws the stream's error, if a retry would not help
   */
  follow<M extends StreamMethod>(
    method: M,
    params: MethodParams<M>,
    signal: AbortSignal,
    take: (item: MethodResult<M>) => void,
  ): Promise<void>
  /** Never rejects. Idempotent. With `isAbandoned` the leader is not informed, and ends the lease as after a crash. */
  close(reason: unknown, o?: { readonly isAbandoned: boolean }): Promise<void>
  /** Absent where a thread watches the connections. */
  connectionBroke?(): Promise<void>
}

export function leaseLost(reason: string, leaseMs: number): SkeinError {
  return new SkeinError('ERR_SKEIN_LEASE_LOST', `the lease is lost: ${reason}`, { leaseMs })
}
