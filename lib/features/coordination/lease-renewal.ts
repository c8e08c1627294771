/** What keeps one lease alive. It runs beside the app, or in the thread of a peer or client. */
import { SkeinError } from '../../base/errors.js'
import type { ClaimGrant } from '../../protocol/contract/apps/leases.js'
import type { MethodParams, MethodResult, StreamMethod } from '../../protocol/contract/control.js'

export interface LeaseTerms {
  readonly ttlMs: number
  /** True for a default. The leader lengthens it if the cluster's elections are slow. */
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
  /** See `LeaseResponse`. */
  readonly hasHandBack?: true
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
  /** Ends the lease first, if the leader may have ended it. */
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
  /** Never rejects. Idempotent. */
  close(reason: unknown): Promise<void>
  /** Absent where a thread watches the connections. */
  connectionBroke?(): Promise<void>
}

export function leaseLost(reason: string, leaseMs: number): SkeinError {
  return new SkeinError('ERR_SKEIN_LEASE_LOST', `the lease is lost: ${reason}`, { leaseMs })
}
