/** The holder's side of a lease: renews it, receives grants, and aborts before the leader can end the lease. */

import { setMaxListeners } from 'node:events'
import { abortable } from '../base/abort.js'
import { backoffMs } from '../base/backoff.js'
import { isSkeinError, SkeinError } from '../base/errors.js'
import { makeId } from '../base/ids.js'
import { pause } from '../base/pause.js'
import { retry, retryClassOf } from '../base/retry.js'
import type { Turnstile } from '../base/turnstile.js'
import type { ControlCaller, Params, Result, Verb } from '../contract/control.js'
import type { Grant } from '../contract/leases.js'
import { deathGraceMs } from '../model/lease.js'
import type { HolderWorld } from './world.js'

/** The holder trusts this part of the lease. The rest allows for clock drift and late timers. */
export const trustedPart = 0.9
/** Renewals also reveal a stream that went silent, so even a long lease renews this often. */
const renewEveryMsMax = 2_000
/** Limits the rate of attempts while a stream fails as soon as it opens. */
const followAgainMs = 100
const busyAgainMs = 50
const callDeadlineMs = 5_000
/** Limits the rate of attempts to report the end while they fail at once. */
const closeAgainMs = 200

export interface ClaimListener {
  granted(grant: Grant): void
  lost(reason: unknown): void
}

/** What the leases of one process share. */
export interface Shared {
  /** Aborts when the process stops. */
  readonly stopping: AbortSignal
  /** Limits the requests for claims in flight. */
  readonly asks: Turnstile
  /** Limits the other writes, so that a release never waits behind a burst of requests. */
  readonly others: Turnstile
}

interface Stream {
  readonly cancel: AbortController
  readonly sinceMs: number
  received: number
  /** How many grants the leader had sent at the previous renewal. */
  expected: number
  /** How many grants had arrived at the previous renewal. */
  receivedBefore: number
}

export class HeldLease {
  readonly id: string
  /** The claims that the process still wants, by ticket. */
  readonly claims = new Map<string, ClaimListener>()
  readonly #world: HolderWorld
  readonly #ttlMs: number
  readonly #shared: Shared
  readonly #ended = new AbortController()
  /** When the last successful renewal was sent. The leader counts from its arrival, which is later. */
  #renewedMs: number
  #wallOffsetMs: number
  #stream: Stream | undefined
  #following: AbortController | undefined
  #cancelExpiry: (() => void) | undefined
  #cancelRenewals: (() => void) | undefined
  #closed: Promise<void> | undefined
  #keyWrites = 0
  #keyWrittenMs = Number.NEGATIVE_INFINITY
  /** When the last renewal was sent whose answer said that the lease has no keys. */
  #keylessMs = Number.NEGATIVE_INFINITY

  constructor(world: HolderWorld, { lease, ttlMs, wallMs }: Result<'leases.open'>, sentMs: number, shared: Shared) {
    this.id = lease
    this.#shared = shared
    this.#world = world
    this.#ttlMs = ttlMs
    this.#renewedMs = sentMs
    this.#wallOffsetMs = wallMs - world.clock.now()
    setMaxListeners(0, this.signal)
  }

  start(): void {
    const [{ clock }, everyMs] = [this.#world, this.#renewEveryMs]
    // Renewals overlap, so that a call to a paused manager does not hold up the next call.
    this.#cancelRenewals = clock.every(everyMs, () => void this.#renew())
    this.#armExpiry()
    void this.#follow()
    if (clock.now() - this.#renewedMs > everyMs) void this.#renew()
  }

  get #renewEveryMs(): number {
    return Math.min(this.#ttlMs / 5, renewEveryMsMax)
  }

  /** True if a request for a claim would wait behind others of this process. */
  get isCrowded(): boolean {
    return !this.#shared.asks.hasRoom
  }

  get signal(): AbortSignal {
    return this.#ended.signal
  }

  /** Aborts when the lease opens its stream again, as after an election. Other streams to the leader may be stuck then. */
  get following(): AbortSignal {
    this.#following ??= new AbortController()
    setMaxListeners(0, this.#following.signal)
    return this.#following.signal
  }

  /** Keeps `mayHaveKeys` true from now until a renewal after the write says otherwise. */
  async writeKeys<T>(write: () => Promise<T>): Promise<T> {
    this.#keyWrites++
    try {
      return await write()
    } finally {
      this.#keyWrites--
      this.#keyWrittenMs = this.#world.clock.now()
    }
  }

  get mayHaveKeys(): boolean {
    return this.#keyWrites > 0 || this.#keylessMs <= this.#keyWrittenMs
  }

  /** Reads the clock, because other callbacks can run before the expiry timer when the process wakes from a pause. */
  isLive(): boolean {
    if (!this.signal.aborted && this.#leftMs() <= 0) this.#expire()
    return !this.signal.aborted
  }

  /** The leader's wall clock, slightly behind. All peers schedule by this clock, whatever their own clocks show. */
  wallMs(): number {
    return Math.floor(this.#world.clock.now() + this.#wallOffsetMs)
  }

  /**
   * Repeats a write until it has an answer.
   * @throws {SkeinError} a final refusal, or ERR_SKEIN_ABORTED if the lease ends
   */
  call<V extends Verb>(verb: V, params: Params<V>): Promise<Result<V>> {
    return this.#shared.others.pass(() => {
      this.#throwIfEnded(verb)
      return this.#write(verb, params)
    })
  }

  /**
   * Like `call`, in a queue of its own, so that a burst of claims does not hold up releases.
   * @param beforeSending Called when the claim has waited for its turn. It throws to cancel the claim.
   */
  ask(claim: Params<'claims.ask'>, beforeSending: () => void): Promise<Result<'claims.ask'>> {
    return this.#shared.asks.pass(() => {
      this.#throwIfEnded('claims.ask')
      beforeSending()
      return this.#write('claims.ask', claim)
    })
  }

  #throwIfEnded(verb: Verb): void {
    if (this.signal.aborted) throw new SkeinError('ERR_SKEIN_ABORTED', `${verb}: the lease has ended`, { what: verb })
  }

  #write<V extends Verb>(verb: V, params: Params<V>): Promise<Result<V>> {
    const { caller, clock, random } = this.#world
    const head = { requestId: makeId(random), deadlineMs: callDeadlineMs }
    const answer = retry(
      () => caller.call(verb, params as never, head),
      async (error, retries) => {
        if (isSkeinError(error, 'ERR_SKEIN_SESSION_INVALID')) this.#lose('the cluster has ended it')
        if (retryClassOf(error) === undefined) throw error
        await pause(clock, backoffMs(retries, { firstMs: 50, maxMs: 1_000 }, random), this.signal)
        if (!this.isLive()) throw error
      },
    )
    return abortable(answer, this.signal, verb) as Promise<Result<V>>
  }

  /** Never rejects. If the cluster refuses, the whole lease is given up, because renewals would keep the claim for ever. */
  async drop(ticket: string): Promise<void> {
    if (this.isLive()) await this.call('claims.drop', { ticket }).catch(() => this.#lose('a release was refused'))
  }

  /** Aborts all claims, then informs the leader. Never rejects. */
  close(reason: unknown): Promise<void> {
    if (!this.signal.aborted) {
      this.#ended.abort(reason)
      this.#cancelExpiry?.()
      this.#cancelRenewals?.()
      for (const claim of this.claims.values()) claim.lost(reason)
      this.#stream?.cancel.abort()
      this.#closed = this.#reportEnd()
    }
    return this.#closed ?? Promise.resolve()
  }

  /** After a connection broke, the leader may take this process for dead. Renews at once, or gives up. See `deathGraceMs`. */
  async connectionBroke(): Promise<void> {
    const { clock, detour, isRefused } = this.#world
    const brokeMs = clock.now()
    const isInDoubt = (): boolean => this.isLive() && this.#renewedMs < brokeMs
    void this.#renew()
    const other = detour?.()
    if (other !== undefined) void this.#renew(other)
    // Also check now: the leader acts on one refusal, even if the firewall opens again a moment later.
    const wasRefused = isRefused?.()
    await pause(clock, deathGraceMs / 2, this.signal)
    if (isInDoubt() && ((await wasRefused) || (await isRefused?.())) && isInDoubt()) this.#lose('the managers refuse connections')
  }

  /** Repeats the call through an outage. The next leader would otherwise grant names to this lease for its full time. */
  async #reportEnd(): Promise<void> {
    const { caller, clock, random } = this.#world
    const head = { requestId: makeId(random), deadlineMs: callDeadlineMs }
    await retry(
      () => caller.call('leases.close', { lease: this.id }, head),
      async (error) => {
        if (retryClassOf(error) === undefined) throw error
        await pause(clock, closeAgainMs, this.#shared.stopping)
        this.#shared.stopping.throwIfAborted()
      },
    ).catch(() => undefined) // the lease expires by itself
  }

  async #renew(caller: ControlCaller = this.#world.caller, firstMs = this.#world.clock.now()): Promise<void> {
    if (!this.isLive()) return
    const { clock, random } = this.#world
    const sentMs = clock.now()
    try {
      const head = { requestId: makeId(random), deadlineMs: callDeadlineMs }
      const { sent, wallMs, isKeyless } = await caller.call('leases.renew', { lease: this.id }, head)
      if (!this.isLive() || sentMs < this.#renewedMs) return
      this.#renewedMs = sentMs
      this.#keylessMs = isKeyless ? sentMs : Number.NEGATIVE_INFINITY
      this.#wallOffsetMs = wallMs - clock.now()
      this.#armExpiry()
      if (this.#stream === undefined || this.#stream.sinceMs < sentMs) this.#checkStream(sent)
    } catch (error) {
      if (isSkeinError(error, 'ERR_SKEIN_SESSION_INVALID')) this.#lose('the cluster has ended it')
      if (isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) this.#lose('its namespace was removed')
      if (isSkeinError(error, 'ERR_SKEIN_BAD_ACCESS_KEY')) this.#lose(error.message)
      // After any other error the next renewal tries again. A manager before 0.5.0 refuses renewals along with the app's calls.
      if (!isSkeinError(error, 'ERR_SKEIN_BUSY')) return
      await pause(clock, busyAgainMs, this.signal)
      if (this.#renewedMs < firstMs && clock.now() < firstMs + this.#renewEveryMs) await this.#renew(caller, firstMs)
    }
  }

  /** A stream through a paused manager stays open but delivers nothing. A stream that is only behind is kept. */
  #checkStream(sent: number | null): void {
    const stream = this.#stream
    const isStuck = stream !== undefined && stream.received < stream.expected && stream.received === stream.receivedBefore
    if (stream === undefined || sent === null || isStuck) return void this.#follow()
    stream.expected = sent
    stream.receivedBefore = stream.received
  }

  async #follow(): Promise<void> {
    const { caller, clock } = this.#world
    const stream = { cancel: new AbortController(), sinceMs: clock.now(), received: 0, expected: 0, receivedBefore: 0 }
    this.#stream?.cancel.abort()
    this.#stream = stream
    this.#following?.abort()
    this.#following = undefined
    let isBroken = false
    try {
      for await (const grant of caller.stream('lease', { lease: this.id }, stream.cancel.signal)) {
        stream.received++
        const claim = this.claims.get(grant.ticket)
        // A delayed request can add a claim after the process has dropped it.
        if (claim === undefined) void this.drop(grant.ticket)
        else claim.granted(grant)
      }
    } catch (error) {
      // A refused stream never opened, so the leader suspects nothing. The next renewal opens another.
      if (isSkeinError(error, 'ERR_SKEIN_BUSY') && stream.received === 0) return
      isBroken = !isSkeinError(error, 'ERR_SKEIN_NOT_LEADER')
    }
    const earlyMs = stream.sinceMs + followAgainMs - clock.now()
    if (earlyMs > 0) await pause(clock, earlyMs, stream.cancel.signal)
    if (stream.cancel.signal.aborted) return
    this.#stream = undefined
    await (isBroken ? this.connectionBroke() : this.#renew())
  }

  #leftMs(): number {
    return this.#renewedMs + trustedPart * this.#ttlMs - this.#world.clock.now()
  }

  #armExpiry(): void {
    this.#cancelExpiry?.()
    this.#cancelExpiry = this.#world.clock.after(Math.max(0, this.#leftMs()), () => this.#expire())
  }

  #expire(): void {
    this.#lose(`it was not renewed within ${this.#ttlMs} ms; if this process was only busy, raise leaseMs`)
  }

  #lose(why: string): void {
    void this.close(new SkeinError('ERR_SKEIN_LEASE_LOST', `the lease is lost: ${why}`, { leaseMs: this.#ttlMs }))
  }
}
