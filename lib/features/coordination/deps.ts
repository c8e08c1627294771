/**
 * The dependencies of the lease code, supplied by the peer or client that holds the leases. A lease is a time-limited claim that
 * the process keeps renewing, and that its locks and singletons depend on.
 */
import type { Clock } from '../../base/clock.js'
import type { Logger } from '../../base/logger.js'
import type { Random } from '../../base/random.js'
import type { ControlCaller } from '../../protocol/contract/control.js'
import type { LeaseRenewal, LeaseTerms } from './lease-renewal.js'

/** What leases need from the peer or client that holds them. */
export interface HolderDeps {
  readonly caller: ControlCaller
  readonly clock: Clock
  /** Set if skein runs in a worker thread. This clock excludes the time during which the app blocks its event loop. */
  readonly callClock?: Clock
  readonly random: Random
  readonly logger: Pick<Logger, 'warn'>
  /** See `ClientDeps.busy`. */
  readonly busy?: Set<object> | undefined
  /** This process's node id, and its epoch, which rises with each start of the node. A client has no epoch. */
  self(): { readonly node: string; readonly epoch?: number }
  /** The id of the task that this process is, if any. */
  readonly task?: string | undefined
  /** The namespace that `caller` acts in, if the app chose one. */
  readonly namespace?: string
  /** Opens a lease that a worker thread renews. Without this, leases are renewed on the caller's event loop. */
  openLease?(terms: LeaseTerms, namespace: string | undefined): Promise<LeaseRenewal>
  /** True within that thread. */
  readonly isInThread?: boolean
  /** True on a manager. */
  mayLead?(): boolean
  /** A second route to the leader, through another manager. */
  detour?(): ControlCaller | undefined
  /** True if so many managers refuse this peer's connections that the rest are no majority. Never rejects. */
  isRefused?(): Promise<boolean>
}

/** The clock for the time limits of calls. */
export function callClockOf(deps: Pick<HolderDeps, 'clock' | 'callClock'>): Clock {
  return deps.callClock ?? deps.clock
}
