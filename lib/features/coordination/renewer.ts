/**
 * Opens a lease and keeps renewing it with the leader. A process holds its locks, singletons and jobs under this lease, and
 * receives grants (notices that it now holds a lock or singleton) over the lease's stream.
 * If renewals fail, the process gives the lease up before the leader can expire it, so that its work is aborted before another
 * process takes over.
 */
import { setMaxListeners } from 'node:events'
import { whenAborted } from '../../base/async/abort.js'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import { makeId } from '../../base/ids.js'
import { pause } from '../../base/pause.js'
import { retry, retryClassOf } from '../../base/retry.js'
import { deathGraceMs } from '../../model/apps/lease.js'
import type { ControlCaller, MethodResult } from '../../protocol/contract/control.js'
import type { HolderDeps } from './deps.js'
import { followStream } from './follow.js'
import { type LeaseRenewal, type LeaseRenewalListener, type LeaseTerms, leaseLost, type Renewal } from './lease-renewal.js'

const openDeadlineMs = 10_000
/** An election can make one attempt outlast a short lease. If that keeps happening, the cluster is too slow for the lease. */
const opensMax = 3
/** The holder relies on the lease for this fraction of its duration. The rest allows for clock drift and late timers. */
const trustedFraction = 0.9
/** Renewals also detect a stalled stream, so even a long lease is renewed this often. */
const renewEveryMsMax = 2_000
/** Limits the rate of attempts while a stream fails as soon as it opens. */
const streamRetryMs = 100
const busyRetryMs = 50
export const callDeadlineMs = 5_000
/** The delay between attempts to tell the leader that the lease is closed. */
const closeRetryMs = 200

interface GrantStream {
  readonly cancel: AbortController
  readonly sinceMs: number
  received: number
  /** How many grants the leader had sent at the previous renewal. */
  expected: number
  /** How many grants had arrived at the previous renewal. */
  receivedBefore: number
}

/** @param stopping Aborts when the process stops. */
export async function openLease(deps: HolderDeps, terms: LeaseTerms, stopping: AbortSignal): Promise<LeaseRenewal> {
  const { caller, clock, random } = deps
  for (let opens = 0; opens < opensMax; opens++) {
    const sentMs = clock.now()
    const { node, epoch } = deps.self()
    const params = { ...terms, nonce: makeId(random), node, ...(epoch !== undefined && { epoch }) }
    const head = { requestId: makeId(random), deadlineMs: openDeadlineMs, ...(epoch !== undefined && { by: node }) }
    try {
      const response = await caller.call('leases.open', params, head)
      if (clock.now() - sentMs < trustedFraction * response.ttlMs) return new Renewer(deps, response, sentMs, stopping)
    } catch (error) {
      if (!isSkeinError(error, 'ERR_SKEIN_SESSION_INVALID')) throw error
    }
  }
  const message = `the cluster takes longer to respond than a lease of ${terms.ttlMs} ms lasts; raise leaseMs`
  throw new SkeinError('ERR_SKEIN_LEASE_LOST', message, { leaseMs: terms.ttlMs })
}

class Renewer implements LeaseRenewal {
  readonly id: string
  readonly ttlMs: number
  renewal: Renewal
  readonly #deps: HolderDeps
  readonly #stopping: AbortSignal
  readonly #ended = new AbortController()
  #listener: LeaseRenewalListener | undefined
  /** When the last successful renewal was sent. The leader counts from its arrival, which is later. */
  #renewedMs: number
  /** The renewals sent since the last one that succeeded. */
  #unanswered = 0
  #stream: GrantStream | undefined
  /**
   * The streams opened by `follow`. They are reopened with the grant stream, because renewals detect a new leader long before
   * their own idle timeout does.
   */
  readonly #followedStreams = new Set<AbortController>()
  #cancelExpiry: (() => void) | undefined
  #cancelRenewals: (() => void) | undefined
  #closed: Promise<void> | undefined

  constructor(
    deps: HolderDeps,
    { lease, ttlMs, ...response }: MethodResult<'leases.open'>,
    sentMs: number,
    stopping: AbortSignal,
  ) {
    this.id = lease
    this.ttlMs = ttlMs
    this.#deps = deps
    this.#stopping = stopping
    this.#renewedMs = sentMs
    this.renewal = this.#renewalOf(response)
    setMaxListeners(0, this.signal)
  }

  start(listener: LeaseRenewalListener): void {
    const [{ clock }, everyMs] = [this.#deps, this.#renewEveryMs]
    this.#listener = listener
    // Renewals overlap, so that a call to a paused manager does not hold up the next call.
    this.#cancelRenewals = clock.every(everyMs, () => void this.#renew())
    this.#armExpiry()
    void this.#followGrants()
    if (clock.now() - this.#renewedMs > everyMs) void this.#renew()
  }

  get #renewEveryMs(): number {
    return Math.min(this.ttlMs / 5, renewEveryMsMax)
  }

  get signal(): AbortSignal {
    return this.#ended.signal
  }

  /** Reads the clock, because other callbacks can run before the expiry timer when the process wakes from a pause. */
  isLive(): boolean {
    if (!this.signal.aborted && this.#leftMs() <= 0) this.#expire()
    return !this.signal.aborted
  }

  readonly follow: LeaseRenewal['follow'] = async (method, params, signal, take) => {
    while (this.isLive() && !signal.aborted) {
      const over = new AbortController()
      const undo = [this.signal, signal].map((each) => whenAborted(each, () => over.abort()))
      this.#followedStreams.add(over)
      await followStream(this.#deps, over.signal, (open) => this.#deps.caller.stream(method, params, open), take).finally(() => {
        this.#followedStreams.delete(over)
        for (const each of undo) each()
      })
    }
  }

  close(reason: unknown, o?: { readonly isAbandoned: boolean }): Promise<void> {
    if (!this.signal.aborted) {
      this.#ended.abort(reason)
      this.#cancelExpiry?.()
      this.#cancelRenewals?.()
      this.#listener?.ended(reason)
      this.#stream?.cancel.abort()
      if (!o?.isAbandoned) this.#closed = this.#reportEnd()
    }
    return this.#closed ?? Promise.resolve()
  }

  /**
   * After a connection breaks, the leader may conclude that this process has died, and end the lease after `deathGraceMs`. So
   * this renews at once, and gives the lease up after half that time if no renewal has succeeded and the managers refuse
   * connections.
   */
  async connectionBroke(): Promise<void> {
    const { clock, detour, isRefused } = this.#deps
    const brokeMs = clock.now()
    const isInDoubt = (): boolean => this.isLive() && this.#renewedMs < brokeMs
    void this.#renew()
    // Also renew through another manager, if there is one.
    const other = detour?.()
    if (other !== undefined) void this.#renew(other)
    // Also check now: the leader acts on one refusal, even if the firewall opens again a moment later.
    const wasRefused = isRefused?.()
    await pause(clock, deathGraceMs / 2, this.signal)
    if (isInDoubt() && ((await wasRefused) || (await isRefused?.())) && isInDoubt()) this.#lose('the managers refuse connections')
  }

  /**
   * Tells the leader that the lease is closed, retrying through an outage. The next leader would otherwise keep granting locks
   * and duties to this lease until it expires.
   */
  async #reportEnd(): Promise<void> {
    const { caller, clock, random } = this.#deps
    const head = { requestId: makeId(random), deadlineMs: callDeadlineMs }
    const isExpired = this.#leftMs() <= 0
    await retry(
      () => caller.call('leases.close', { lease: this.id, ...(isExpired && { isExpired }) }, head),
      async (error) => {
        if (retryClassOf(error) === undefined) throw error
        await pause(clock, closeRetryMs, this.#stopping)
        this.#stopping.throwIfAborted()
      },
    ).catch(() => undefined) // the lease expires by itself
  }

  async #renew(caller: ControlCaller = this.#deps.caller, firstMs = this.#deps.clock.now()): Promise<void> {
    if (!this.isLive()) return
    const { clock, random } = this.#deps
    const sentMs = clock.now()
    this.#unanswered++
    try {
      const head = { requestId: makeId(random), deadlineMs: callDeadlineMs }
      const response = await caller.call('leases.renew', { lease: this.id }, head)
      if (!this.isLive() || sentMs < this.#renewedMs) return
      this.#renewedMs = sentMs
      this.#unanswered = 0
      this.renewal = this.#renewalOf(response)
      this.#listener?.renewed?.(this.renewal)
      this.#armExpiry()
      if (this.#stream === undefined || this.#stream.sinceMs < sentMs) this.#checkStream(response.sent)
    } catch (error) {
      if (isSkeinError(error, 'ERR_SKEIN_SESSION_INVALID')) this.#lose('the cluster has ended it')
      if (isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) this.#lose('its namespace was removed')
      if (isSkeinError(error, 'ERR_SKEIN_BAD_ACCESS_KEY')) this.#lose(error.message)
      // After any other error the next renewal tries again. A full link has room again much sooner.
      if (!isSkeinError(error, 'ERR_SKEIN_BUSY')) return
      await pause(clock, busyRetryMs, this.signal)
      if (this.#renewedMs < firstMs && clock.now() < firstMs + this.#renewEveryMs) await this.#renew(caller, firstMs)
    }
  }

  #renewalOf({ wallMs, isKeyless }: Omit<MethodResult<'leases.renew'>, 'sent'>): Renewal {
    return {
      untilMs: this.#renewedMs + trustedFraction * this.ttlMs,
      wallOffsetMs: wallMs - this.#deps.clock.now(),
      keylessMs: isKeyless ? this.#renewedMs : Number.NEGATIVE_INFINITY,
    }
  }

  /**
   * Reopens the grant stream if it is missing or stuck: one through a paused manager stays open but delivers nothing. A stream
   * that only lags is kept.
   * @param sent How many grants the leader has sent, or null if it has no stream for this lease.
   */
  #checkStream(sent: number | null): void {
    const stream = this.#stream
    const isStuck = stream !== undefined && stream.received < stream.expected && stream.received === stream.receivedBefore
    if (stream === undefined || sent === null || isStuck) return void this.#followGrants()
    stream.expected = sent
    stream.receivedBefore = stream.received
  }

  async #followGrants(): Promise<void> {
    const { caller, clock } = this.#deps
    const stream = { cancel: new AbortController(), sinceMs: clock.now(), received: 0, expected: 0, receivedBefore: 0 }
    this.#stream?.cancel.abort()
    this.#stream = stream
    for (const follower of this.#followedStreams) follower.abort()
    let isBroken = false
    try {
      for await (const grant of caller.stream('lease', { lease: this.id }, stream.cancel.signal)) {
        stream.received++
        this.#listener?.granted(grant)
      }
    } catch (error) {
      // A refused stream never opened, so the leader suspects nothing. The next renewal opens another.
      if (isSkeinError(error, 'ERR_SKEIN_BUSY') && stream.received === 0) return
      isBroken = !isSkeinError(error, 'ERR_SKEIN_NOT_LEADER')
    }
    const earlyMs = stream.sinceMs + streamRetryMs - clock.now()
    if (earlyMs > 0) await pause(clock, earlyMs, stream.cancel.signal)
    if (stream.cancel.signal.aborted) return
    this.#stream = undefined
    await (isBroken ? this.connectionBroke() : this.#renew())
  }

  #leftMs(): number {
    return this.renewal.untilMs - this.#deps.clock.now()
  }

  #armExpiry(): void {
    this.#cancelExpiry?.()
    this.#cancelExpiry = this.#deps.clock.after(Math.max(0, this.#leftMs()), () => this.#expire())
  }

  #expire(): void {
    // A busy process would not have sent several renewals.
    const mayBeBusy = !this.#deps.isInThread && this.#unanswered < 3
    const hint = mayBeBusy
      ? 'if this process was only busy, raise leaseMs or set thread: true'
      : 'the managers are unreachable or have lost their quorum; check skein status'
    this.#lose(`it was not renewed within ${this.ttlMs} ms; ${hint}`)
  }

  #lose(reason: string): void {
    void this.close(leaseLost(reason, this.ttlMs))
  }
}
