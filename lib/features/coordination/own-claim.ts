/**
 * One claim of this process, from its request to its release. A claim is a place in the cluster's queue for a lock or a duty (a
 * singleton, cron job or leader callback). Its ticket is its id, and it lasts no longer than its lease.
 */

import type { ClaimRequest } from '../../model/apps/lease.js'
import type { ClaimGrant } from '../../protocol/contract/apps/leases.js'
import type { ClaimListener, HeldLease } from './held-lease.js'

export type ClaimSpec = Omit<ClaimRequest, 'ticket' | 'lease'>

export interface ClaimEnd {
  readonly reason: unknown
  /** The lease had ended by then. */
  isLost: boolean
}

export class OwnClaim implements ClaimListener {
  readonly lease: HeldLease
  readonly ticket: string
  /** Called when the cluster no longer keeps the claim for the app: at its release, or when its lease ends. */
  onOver: (() => void) | undefined
  /** For a schedule: a run may have been requested. The holder resets this before it asks for that run. */
  isRunRequested = false
  onRunRequested: (() => void) | undefined
  overrun: string | undefined
  #end: ClaimEnd | undefined
  #endListeners: ((end: ClaimEnd) => void)[] | undefined
  /** Created on first use, because a signal costs more than the rest of a lock. */
  #signal: AbortSignal | undefined
  /** Created on first use, because the holder of a lock is never asked to hand it over. */
  #yielding: AbortController | undefined
  #shouldYield = false
  readonly #grant = Promise.withResolvers<ClaimGrant | undefined>()
  #pending: Promise<'queued' | 'refused'> = Promise.resolve('refused')
  #released: Promise<void> | undefined

  constructor(lease: HeldLease, ticket: string) {
    this.lease = lease
    this.ticket = ticket
  }

  /** True once the claim is lost or released. Checks the lease. */
  get isEnded(): boolean {
    if (!this.lease.isLive()) this.#finish(this.lease.signal.reason)
    return this.#end !== undefined
  }

  /** Aborts when the claim is lost or released. */
  get signal(): AbortSignal {
    if (this.#signal !== undefined) return this.#signal
    const ended = new AbortController()
    this.#signal = leaseCheckedSignal(ended.signal, () => this.isEnded)
    this.whenEnded(({ reason }) => ended.abort(reason))
    return this.#signal
  }

  /** Calls the listener when the claim is lost or released, or at once if it has been. */
  whenEnded(listener: (end: ClaimEnd) => void): void {
    if (this.#end !== undefined) listener(this.#end)
    else this.#endListeners = [...(this.#endListeners ?? []), listener]
  }

  #finish(reason: unknown): void {
    if (this.#end !== undefined) return
    const end = { reason, isLost: false }
    // Set first, because checking the lease may end it, and this claim with it.
    this.#end = end
    end.isLost = !this.lease.isLive()
    for (const listener of this.#endListeners ?? []) listener(end)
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

  /**
   * Resolves once the claim is in the queue or has ended, and with the grant if the name was free.
   * @throws {SkeinError} the cluster's rejection
   */
  async request(request: ClaimSpec & { readonly ifFree: boolean }, onSent?: () => void): Promise<ClaimGrant | undefined> {
    const { lease, ticket } = this
    if (!lease.isLive()) return void this.lost(lease.signal.reason)
    lease.claims.set(ticket, this)
    const response = lease.requestClaim({ ...request, ticket, lease: lease.id }, () => {
      if (this.#end !== undefined) throw this.#end.reason
      onSent?.()
    })
    this.#pending = response.then(
      () => 'queued',
      () => 'refused',
    )
    try {
      const grant = await response
      if (grant !== null) this.granted(grant)
      return grant ?? undefined
    } catch (error) {
      if (lease.isLive() && error !== this.#end?.reason) throw error
      return undefined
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
    this.#finish(reason)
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
