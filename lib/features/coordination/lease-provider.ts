/**
 * Gives `skein/queue` and `skein/cache` access to the leases and connection of a peer or client. They are separate entry points
 * that receive only the public object, so the provider is attached to it under a symbol.
 */
import type { HandlerGroup } from '../../base/async/handler-group.js'
import type { Coordination } from '../../protocol/contract/apps/leases.js'
import type { HolderDeps } from './deps.js'
import type { HeldLease } from './held-lease.js'
import type { LeaseTerms } from './lease-pool.js'
import type { LockLosses } from './lock-losses.js'

export interface LeaseProvider {
  readonly deps: HolderDeps
  readonly locks: LockLosses
  /** Aborts when the peer or client has finished its jobs and cron runs, and stops. */
  readonly stopped: AbortSignal
  /** @param pin While this returns true, the lease stays open. */
  readonly lease: (terms: LeaseTerms, pin: (lease: HeldLease) => boolean) => Promise<HeldLease>
  /**
   * Registers a queue worker for graceful shutdown, which calls `finish` first, while locks and leases are still valid. Returns a
   * function that unregisters it.
   * @throws {SkeinError} ERR_SKEIN_STOPPED
   */
  enlist(label: string, finish: (timeoutMs: number | undefined) => Promise<void>, handlers: HandlerGroup): () => void
}

/** A registered symbol, because a bundler may load the two entries as two copies. */
export const holderKey = Symbol.for('skein.holder')

export function holderOf(cluster: Pick<Coordination, 'duties'> | undefined): LeaseProvider | undefined {
  return (cluster?.duties as { readonly [holderKey]?: LeaseProvider } | undefined)?.[holderKey]
}
