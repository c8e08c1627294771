/**
 * The leader's side of leases, under which processes hold locks and duties (singletons, cron jobs, leader callbacks). It accepts
 * renewals, and ends a lease when it expires, or sooner if the holder's port refuses connections. It also streams grants, which
 * tell a process that one of its claims (requests for a lock or duty) has succeeded.
 * Renewals are kept only in memory, so a new leader gives every lease its full time again.
 */

import { SkeinError } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import { queueMicrotask } from '../../../base/timers.js'
import { ExitProbes } from '../../../control/dispatcher/exit-probes.js'
import type { Controller } from '../../../control/manager/controllers/leadership.js'
import { deathGraceMs, type LeaseRecord, nameKey, ticketKey } from '../../../model/apps/lease.js'
import { settledUntil, timeToRepeat } from '../../../model/apps/schedule-history.js'
import { inNamespace, namespaceOf } from '../../../model/tenants/namespace.js'
import type { ClaimGrant } from '../../../protocol/contract/apps/leases.js'
import { leaseEnded } from '../../../protocol/store/resources/lease/ops.js'
import type { LeaseRow, LeaseView } from '../../../protocol/store/resources/lease/tables.js'
import type { Store } from '../../../protocol/store/store.js'
import { type DialDeps, reserveMsOf } from './dial-holder.js'
import { planYields } from './spread.js'

export interface LeaseControllerDeps extends DialDeps {
  readonly store: Pick<Store, 'view' | 'submit'>
  /** Resolves once a majority has confirmed, after the call, that this manager still leads. */
  confirm(): Promise<void>
}

/**
 * The delay before probing a suspected holder's port. It is long enough for a dying process to close the port, and too short for
 * its replacement to reopen it.
 */
const dialAfterMs = 30
/**
 * The delay before duties are rebalanced. Processes that start together register their duties within this time, so each duty
 * moves only once.
 */
const rebalanceAfterMs = 200
const endRetryMs = 200

interface TrackedLease {
  readonly lease: LeaseRecord
  cancelExpiry?: () => void
  cancelDeath?: () => void
  expiresMs: number
  /** When the stream broke or the term began. */
  suspectedMs: number
  /** The end may already be in the log, so no renewal may succeed. */
  isEnding: boolean
  feed: Feed | undefined
}

/** An open stream of grants to one holder. `unsent` holds the keys of the claims to report, and each renewal flushes it. */
interface Feed {
  readonly unsent: Set<string>
  sent: number
  wake?: () => void
}

export class LeaseController implements Controller {
  readonly name = 'leases'
  readonly #deps: LeaseControllerDeps
  readonly #tracked = new Map<string, TrackedLease>()
  /** The claims whose holders have been asked to hand their duty over, by `ticketKey`. */
  readonly #yielding = new Set<string>()
  /** The namespaces whose duties are due to be rebalanced. */
  readonly #namespacesToRebalance = new Set<string>()
  readonly #stopping = new AbortController()
  readonly #exitProbes: ExitProbes
  #unobserve: (() => void) | undefined
  #cancelRebalance: (() => void) | undefined

  constructor(deps: LeaseControllerDeps) {
    this.#deps = deps
    const { clock, dial } = deps
    this.#exitProbes = new ExitProbes({
      clock,
      dial,
      address: (id) => this.#addressOf(id),
      refused: (id) => this.#onConnectionRefused(id),
    })
  }

  start(): void {
    this.#unobserve = this.#leases.observe((row) => queueMicrotask(() => this.#onRowWritten(row)))
    // A holder may have died with the previous leader.
    for (const lease of this.#leases.all()) {
      this.#suspect(this.#track(lease))
      this.#scheduleRebalance(namespaceOf(lease))
    }
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    this.#unobserve?.()
    this.#cancelRebalance?.()
    this.#exitProbes.end()
    for (const id of this.#tracked.keys()) this.#forget(id)
  }

  /**
   * Resolves with the number of grants sent on the lease's stream, or with null if no stream is open.
   * @throws {SkeinError} ERR_SKEIN_SESSION_INVALID, ERR_SKEIN_NOT_LEADER
   */
  async renew(id: string, namespace: string): Promise<number | null> {
    const early = this.#renewable(id, namespace)
    if (early !== undefined) this.#extend(early)
    // A deposed leader must not renew, because its successor is already counting down the lease. The local state may also be
    // stale until leadership is confirmed.
    await this.#deps.confirm()
    if (this.#stopping.signal.aborted) throw notLeader()
    const tracked = this.#renewable(id, namespace)
    if (tracked === undefined) throw leaseEnded()
    tracked.feed?.wake?.()
    return tracked.feed?.sent ?? null
  }

  /** The time until the lease expires without a renewal. */
  leftMs(id: string): number {
    const tracked = this.#tracked.get(id)
    return tracked === undefined || tracked.isEnding ? 0 : tracked.expiresMs - this.#deps.clock.now()
  }

  /** Yields the lease's current grants, then each new grant. Ends with the lease or the term, or when a new stream opens. */
  async *follow(id: string, namespace: string, signal: AbortSignal | undefined): AsyncGenerator<ClaimGrant> {
    const tracked = this.#tracked.get(id)
    if (tracked === undefined || namespaceOf(tracked.lease) !== namespace || signal?.aborted) return
    const feed: Feed = { sent: 0, unsent: new Set([...this.#leases.claimsOfLease(id)].map(ticketKey)) }
    replaceFeed(tracked, feed)
    const broke = (): void => {
      if (tracked.feed !== feed) return
      replaceFeed(tracked, undefined)
      this.#suspect(tracked)
    }
    signal?.addEventListener('abort', broke)
    try {
      while (tracked.feed === feed) {
        const woken = Promise.withResolvers<void>()
        feed.wake = woken.resolve
        for (const ticket of feed.unsent) {
          feed.unsent.delete(ticket)
          const grant = grantOf(this.#leases, ticket)
          if (grant === null) continue
          feed.sent++
          yield { ...grant, shouldYield: this.#yielding.has(ticket) }
        }
        await woken.promise
      }
    } finally {
      signal?.removeEventListener('abort', broke)
      broke()
    }
  }

  get #leases(): LeaseView {
    return this.#deps.store.view().leases
  }

  #onRowWritten({ kind, key }: LeaseRow): void {
    if (this.#stopping.signal.aborted) return
    if (kind === 'lease') {
      const lease = this.#leases.lease(key)
      if (lease === undefined) this.#forget(key)
      else if (!this.#tracked.has(key)) this.#track(lease)
    } else if (kind === 'claim') {
      const claim = this.#leases.claim(key)
      if (claim === undefined) this.#yielding.delete(key)
      else if (claim.kind !== 'lock') this.#scheduleRebalance(namespaceOf(claim))
      this.#send(key)
    } else if (this.#leases.duty(key)?.requestedMs !== undefined) {
      const [holder] = this.#leases.queue(key)
      if (holder !== undefined) this.#send(ticketKey(holder))
    }
  }

  #send(ticket: string): void {
    const claim = this.#leases.claim(ticket)
    // A claim has a fencing token (`fence`) only once it is granted.
    if (claim?.fence === undefined) return
    const { feed, lease } = this.#tracked.get(claim.lease) ?? {}
    feed?.unsent.add(ticket)
    // The response to the request already carries the grant of a free lock. The stream repeats that grant at the next renewal.
    const wasFree = claim.kind === 'lock' && claim.fence - claim.version === lease?.fenceBase
    if (!wasFree) feed?.wake?.()
  }

  #scheduleRebalance(namespace: string): void {
    this.#namespacesToRebalance.add(namespace)
    this.#cancelRebalance ??= this.#deps.clock.after(rebalanceAfterMs, () => {
      this.#cancelRebalance = undefined
      const tickets = [...this.#namespacesToRebalance].flatMap((each) => planYields(this.#leases, each, this.#yielding))
      this.#namespacesToRebalance.clear()
      for (const ticket of tickets) {
        this.#yielding.add(ticket)
        this.#send(ticket)
      }
    })
  }

  #track(lease: LeaseRecord): TrackedLease {
    const tracked: TrackedLease = { lease, expiresMs: 0, suspectedMs: 0, isEnding: false, feed: undefined }
    this.#tracked.set(lease.id, tracked)
    this.#extend(tracked)
    return tracked
  }

  #renewable(id: string, namespace: string): TrackedLease | undefined {
    const tracked = this.#tracked.get(id)
    const { fenceBase = 0 } = this.#deps.store.view().counters
    if (tracked === undefined || namespaceOf(tracked.lease) !== namespace) return undefined
    // `fenceBase` changes when the cluster is recovered. A lease from before that cannot be renewed.
    return !tracked.isEnding && this.#leases.lease(id)?.fenceBase === fenceBase ? tracked : undefined
  }

  #extend(tracked: TrackedLease): void {
    this.#cancelTimers(tracked)
    tracked.expiresMs = this.#deps.clock.now() + tracked.lease.ttlMs
    tracked.cancelExpiry = this.#deps.clock.after(tracked.lease.ttlMs, () => void this.#end(tracked, 'expired'))
  }

  /**
   * The holder may have died, so probe its port. If that refuses the connection, the lease ends `deathGraceMs` from now, unless
   * it is renewed.
   */
  #suspect(tracked: TrackedLease): void {
    tracked.suspectedMs = this.#deps.clock.now()
    this.#exitProbes.confirm(tracked.lease.id, dialAfterMs)
  }

  /**
   * The address to probe. Undefined if the node has changed its address, because a refused connection at the old one proves
   * nothing.
   */
  #addressOf(id: string): string | undefined {
    const lease = this.#leases.lease(id)
    const node = lease && this.#deps.store.view().node(lease.node)
    return node === undefined || node.address === lease?.address ? lease?.address : undefined
  }

  #onConnectionRefused(id: string): void {
    const tracked = this.#tracked.get(id)
    const { clock } = this.#deps
    if (tracked === undefined) return
    tracked.cancelDeath?.()
    tracked.cancelDeath = clock.after(
      Math.max(0, tracked.suspectedMs + deathGraceMs - clock.now()),
      () => void this.#end(tracked, 'died'),
    )
  }

  async #end(tracked: TrackedLease, reason: 'expired' | 'died'): Promise<void> {
    if (tracked.isEnding) return
    tracked.isEnding = true
    const { store, clock } = this.#deps
    const { id: lease, namespace } = tracked.lease
    // The holder of an expired lease may only be blocked, so its queue jobs may stay reserved for it for a while.
    const reserveMs = reason === 'expired' ? await reserveMsOf(this.#deps, store.view(), lease) : undefined
    const end = { op: 'lease.end', lease, ...(reserveMs !== undefined && { reserveMs }), ...inNamespace(namespace) } as const
    while (this.#tracked.has(lease)) {
      try {
        await store.submit([{ ...end, wallMs: clock.wallMs() }], { by: 'leader' })
        return
      } catch {
        // Raft is busy or has no quorum. If the term ends, the next leader takes over.
        await pause(clock, endRetryMs, AbortSignal.any([this.#stopping.signal]))
      }
    }
  }

  #forget(id: string): void {
    const tracked = this.#tracked.get(id)
    if (tracked === undefined) return
    this.#tracked.delete(id)
    this.#cancelTimers(tracked)
    replaceFeed(tracked, undefined)
  }

  #cancelTimers(tracked: TrackedLease): void {
    tracked.cancelExpiry?.()
    tracked.cancelDeath?.()
    this.#exitProbes.drop(tracked.lease.id)
  }
}

/** The grant to send for a claim. Null if the claim is still waiting or no longer exists. */
export function grantOf(leases: LeaseView, key: string): ClaimGrant | null {
  const claim = leases.claim(key)
  if (claim?.fence === undefined) return null
  const grant = {
    ticket: claim.ticket,
    fence: claim.fence,
    shouldYield: false,
    ...(claim.slot !== undefined && { slot: claim.slot }),
  }
  const duty = claim.kind === 'schedule' ? leases.duty(nameKey(claim)) : undefined
  if (duty === undefined) return grant
  // A cron job's holder also learns which interrupted run to repeat, and up to which time all runs were started or skipped.
  const repeatMs = timeToRepeat(duty)
  const settledMs = settledUntil(duty, claim.sinceMs)
  return {
    ...grant,
    sinceMs: duty.sinceMs,
    settledMs,
    ...(repeatMs !== undefined && { repeatMs }),
    ...(duty.requestedMs !== undefined && { isRequested: true }),
  }
}

function replaceFeed(tracked: TrackedLease, feed: Feed | undefined): void {
  tracked.feed?.wake?.()
  tracked.feed = feed
}

function notLeader(): SkeinError {
  return new SkeinError('ERR_SKEIN_NOT_LEADER', 'this manager is no longer the leader; ask again', { leader: undefined })
}
