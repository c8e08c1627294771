/**
 * A lease as the app's process holds it: passes grants to its claims, and retries writes while the lease lasts. A claim is a
 * request for a lock, singleton or schedule, and its ticket is its id. All claims are lost when the lease ends.
 */

import { setMaxListeners } from 'node:events'
import { whenAborted } from '../../base/async/abort.js'
import type { Semaphore } from '../../base/async/semaphore.js'
import { Waits } from '../../base/async/waits.js'
import { backoffMs } from '../../base/backoff.js'
import { abortedError, isSkeinError } from '../../base/errors.js'
import { makeId } from '../../base/ids.js'
import { pause } from '../../base/pause.js'
import { retry, retryClassOf } from '../../base/retry.js'
import { numberedIds } from '../../model/apps/numbered-id.js'
import type { ClaimGrant } from '../../protocol/contract/apps/leases.js'
import type { MethodParams, MethodResult, UnaryMethod } from '../../protocol/contract/control.js'
import type { HolderDeps } from './deps.js'
import { type LeaseRenewal, leaseLost } from './lease-renewal.js'
import { callDeadlineMs } from './renewer.js'

export interface ClaimListener {
  /** The claim's label, while its work still runs long after its abort. */
  readonly overrun: string | undefined
  granted(grant: ClaimGrant): void
  lost(reason: unknown): void
}

/** What the leases of one process share. */
export interface SharedLeaseState {
  /** Limits the requests for claims in flight. */
  readonly claimRequests: Semaphore
  /** Limits the other writes, so that a release never waits behind a burst of requests. */
  readonly others: Semaphore
}

export class HeldLease {
  readonly id: string
  /** The claims that the process still wants, by ticket. */
  readonly claims = new Map<string, ClaimListener>()
  readonly #deps: HolderDeps
  readonly #renewer: LeaseRenewal
  readonly #shared: SharedLeaseState
  readonly #nextRequestId = numberedIds(() => makeId(this.#deps.random))
  /** The writes that await a response. */
  readonly #waits = new Waits()
  #keyWrites = 0
  #keyWrittenMs = Number.NEGATIVE_INFINITY

  constructor(deps: HolderDeps, renewer: LeaseRenewal, shared: SharedLeaseState) {
    this.id = renewer.id
    this.#shared = shared
    this.#deps = deps
    this.#renewer = renewer
    setMaxListeners(0, this.signal)
    whenAborted(this.signal, () => {
      const cause: unknown = this.signal.reason
      this.#waits.abort(abortedError('lease', 'the lease has ended', cause))
    })
  }

  start(): void {
    this.#renewer.start({
      granted: (grant) => {
        const claim = this.claims.get(grant.ticket)
        // A delayed request can add a claim after the process has dropped it.
        if (claim === undefined) void this.drop(grant.ticket)
        else claim.granted(grant)
      },
      ended: (reason) => {
        for (const claim of this.claims.values()) claim.lost(reason)
      },
    })
  }

  /** True if a request for a claim would wait behind others of this process. */
  get isCrowded(): boolean {
    return !this.#shared.claimRequests.hasCapacity
  }

  get signal(): AbortSignal {
    return this.#renewer.signal
  }

  get ttlMs(): number {
    return this.#renewer.ttlMs
  }

  /** Asks stopping managers to keep their quorum for this process. Never rejects. */
  async expectLastWork(state: MethodParams<'leases.expectLastWork'>['state']): Promise<void> {
    await this.call('leases.expectLastWork', { lease: this.id, state }).catch(() => undefined)
  }

  /** How long ago the holder stopped trusting the lease. Negative until then. */
  get overdueMs(): number {
    return this.#deps.clock.now() - this.#renewer.renewal.untilMs
  }

  readonly follow: LeaseRenewal['follow'] = (...request) => this.#renewer.follow(...request)

  /**
   * Runs a write of ephemeral keys. `mayHaveKeys` then stays true until a renewal sent after the write reports that the lease has
   * none.
   */
  async writeKeys<T>(write: () => Promise<T>): Promise<T> {
    this.#keyWrites++
    try {
      return await write()
    } finally {
      this.#keyWrites--
      this.#keyWrittenMs = this.#deps.clock.now()
    }
  }

  get mayHaveKeys(): boolean {
    return this.#keyWrites > 0 || this.#renewer.renewal.keylessMs <= this.#keyWrittenMs
  }

  isLive(): boolean {
    return this.#renewer.isLive()
  }

  /** The leader's wall clock, slightly behind. All peers schedule by this clock, whatever their own clocks show. */
  wallMs(): number {
    return Math.floor(this.#deps.clock.now() + this.#renewer.renewal.wallOffsetMs)
  }

  /**
   * Repeats a write until it has a response.
   * @throws {SkeinError} a final rejection, or ERR_SKEIN_ABORTED if the lease ends
   */
  call<M extends UnaryMethod>(method: M, params: MethodParams<M>): Promise<MethodResult<M>> {
    return this.#shared.others.pass(() => {
      this.#throwIfEnded(method)
      return this.#write(method, params)
    })
  }

  /**
   * Like `call`, in a queue of its own, so that a burst of claims does not hold up releases.
   * @param beforeSending Called when the claim has waited for its turn. It throws to cancel the claim.
   */
  requestClaim(claim: MethodParams<'claims.ask'>, beforeSending: () => void): Promise<MethodResult<'claims.ask'>> {
    return this.#shared.claimRequests.pass(() => {
      this.#throwIfEnded('claims.ask')
      beforeSending()
      return this.#write('claims.ask', claim)
    })
  }

  #throwIfEnded(method: UnaryMethod): void {
    if (this.signal.aborted) throw abortedError(method, `${method}: the lease has ended`)
  }

  #write<M extends UnaryMethod>(method: M, params: MethodParams<M>): Promise<MethodResult<M>> {
    const { caller, clock, random } = this.#deps
    const head = { requestId: this.#nextRequestId(), deadlineMs: callDeadlineMs }
    const response = retry(
      () => caller.call(method, params as never, head),
      async (error, retries) => {
        if (isSkeinError(error, 'ERR_SKEIN_SESSION_INVALID')) this.#lose('the cluster has ended it')
        if (retryClassOf(error) === undefined) throw error
        await pause(clock, backoffMs(retries, { firstMs: 50, maxMs: 1_000 }, random), this.signal)
        if (!this.isLive()) throw error
      },
    )
    return this.#waits.for(response) as Promise<MethodResult<M>>
  }

  /**
   * Releases a claim. Never rejects. If the cluster refuses, the whole lease is given up, because renewals would keep the claim
   * for ever.
   */
  async drop(ticket: string): Promise<void> {
    if (this.isLive()) await this.call('claims.drop', { ticket }).catch(() => this.#lose('a release was refused'))
  }

  /** Aborts all claims, then informs the leader. Never rejects. */
  close(reason: unknown): Promise<void> {
    return this.#renewer.close(reason)
  }

  /** Stops renewing if aborted work still runs under this lease, and returns the labels of that work. */
  abandonIfOverrun(reason: unknown): readonly string[] {
    const labels = [...this.claims.values()].flatMap(({ overrun }) => overrun ?? [])
    if (labels.length > 0) void this.#renewer.close(reason, { isAbandoned: true })
    return labels
  }

  connectionBroke(): void {
    void this.#renewer.connectionBroke?.()
  }

  #lose(reason: string): void {
    void this.close(leaseLost(reason, this.#renewer.ttlMs))
  }
}
