/**
 * One claim of this process, from its request to its release. A claim is a place in the cluster's queue for a lock or a duty (a
 * singleton, cron job or leader callback). Its ticket is its id, and it lasts no longer than its lease.
 */

import type { ClaimRequest } from '../../model/apps/lease.js'
import type { ClaimGrant } from '../../protocol/contract/apps/leases.js'
import type { ClaimListener, HeldLease } from './held-lease.js'

export type ClaimSpec = Omit<ClaimRequest, 'ticket' | 'lease'>

export class OwnClaim implements ClaimListener {
  readonly lease: HeldLease
  readonly ticket: string
  /** Aborts when the claim is lost or released. */
  readonly signal: AbortSignal
  /** Called when the cluster no longer keeps the claim for the app: at its release, or when its lease ends. */
  onOver: (() => void) | undefined
  /** For a schedule: a run may have been requested. The holder resets this before it asks for that run. */
  isRunRequested = false
  onRunRequested: (() => void) | undefined
  overrun: string | undefined
  readonly #ended = new AbortController()
  /** Created on first use, because the holder of a lock is never asked to hand it over. */
  #yielding: AbortController | undefined
  #shouldYield = false
  readonly #grant = Promise.withResolvers<ClaimGrant | undefined>()
  #pending: Promise<'queued' | 'refused'> = Promise.resolve('refused')
  #released: Promise<void> | undefined

  constructor(lease: HeldLease, ticket: string) {
    this.lease = lease
    this.ticket = ticket
    this.signal = leaseCheckedSignal(this.#ended.signal, () => lease.isLive() || this.#ended.abort(lease.signal.reason))
  }

  /** Aborts when the duty should move to another peer, or when `signal` aborts. */
  get yielding(): AbortSignal {
    this.#yielding ??= new AbortController()
    if (this.#shouldYield) this.#yielding.abort()
    return this.#yielding.signal
  }

  /** Resolves to undefined if the claim ends before it is granted. Check `signal` before using a grant. */
  get grant(): Promise<ClaimGrant | undefined> {
    return this.#grant.promise
  }

  /** Resolves once the claim is in the queue or has ended. @throws {SkeinError} the cluster's rejection */
  async request(request: ClaimSpec & { readonly ifFree: boolean }, onSent?: () => void): Promise<void> {
    const { lease, ticket } = this
    if (!lease.isLive()) return this.lost(lease.signal.reason)
    lease.claims.set(ticket, this)
    const response = lease.requestClaim({ ...request, ticket, lease: lease.id }, () => {
      this.#ended.signal.throwIfAborted()
      onSent?.()
    })
    this.#pending = response.then(
      () => 'queued',
      () => 'refused',
    )
    try {
      const grant = await response
      if (grant !== null) this.granted(grant)
    } catch (error) {
      if (lease.isLive() && error !== this.signal.reason) throw error
    }
  }

  granted(grant: ClaimGrant): void {
    this.#grant.resolve(grant)
    if (grant.shouldYield) this.yield()
    if (grant.isRequested !== true) return
    this.isRunRequested = true
    this.onRunRequested?.()
  }

  yield(): void {
    this.#shouldYield = true
    this.#yielding?.abort()
  }

  lost(reason: unknown): void {
    this.abort(reason)
    this.onOver?.()
  }

  /** Aborts the work. The cluster keeps the claim until `release`, or until the lease ends. */
  abort(reason: unknown): void {
    this.#ended.abort(reason)
    this.yield()
    this.#grant.resolve(undefined)
  }

  /**
   * Tells the cluster that the work still runs after its abort, so that it reports a problem and lets an operator free the name.
   * @param label Names the claim in messages.
   */
  reportOverrun(label: string): void {
    this.overrun = label
    // A cluster below the feature level rejects this. The claim is kept all the same.
    this.lease.call('claims.overrun', { ticket: this.ticket }).catch(() => undefined)
  }

  /** Never rejects. Idempotent. */
  release(reason: unknown): Promise<void> {
    this.overrun = undefined
    this.lost(reason)
    this.#released ??= this.#pending.then(async (state) => {
      if (state === 'queued') await this.lease.drop(this.ticket)
      this.lease.claims.delete(this.ticket)
    })
    return this.#released
  }
}

/**
 * Makes the signal check the lease whenever it is read. Code that blocked the event loop then sees the abort at once.
 * @param check Aborts the signal if its lease has ended. The lease aborts its signals in turn, and a listener may read a later one.
 */
export function leaseCheckedSignal(signal: AbortSignal, check: () => unknown): AbortSignal {
  const isAborted = (): boolean => {
    check()
    return Reflect.get(AbortSignal.prototype, 'aborted', signal)
  }
  const throwIfAborted = (): void => {
    if (isAborted()) throw signal.reason
  }
  return Object.defineProperties(signal, { aborted: { get: isAborted }, throwIfAborted: { value: throwIfAborted } })
}
