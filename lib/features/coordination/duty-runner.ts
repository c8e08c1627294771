/**
 * Runs one duty (a singleton, cron job or `onLeader` callback) in the app's process. Every process that offers the duty queues a
 * claim for its name, and the cluster grants one claim at a time.
 *
 * The time during which this process holds the grant is its turn. The runner calls the app's function (the "work") during a turn,
 * then releases the claim and queues again. Aborted work keeps the claim until it returns.
 */

import { abortable, whenAborted } from '../../base/async/abort.js'
import { HandlerGroup, handlerStack } from '../../base/async/handler-group.js'
import { backoffMs } from '../../base/backoff.js'
import { abortedError, isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import { makeId } from '../../base/ids.js'
import { pause } from '../../base/pause.js'
import { retryClassOf } from '../../base/retry.js'
import { rejectGenerator } from '../../base/user-code.js'
import { runErrorCharsMax } from '../../model/apps/lease.js'
import type { ClaimGrant, Turn } from '../../protocol/contract/apps/leases.js'
import type { HolderDeps } from './deps.js'
import { defaultStopMs, GracefulStop, settleMs } from './graceful-stop.js'
import type { HeldLease } from './held-lease.js'
import { reportLateSuccess } from './late-success.js'
import type { LeasePool, LeaseTerms } from './lease-pool.js'
import type { LockLosses } from './lock-losses.js'
import { type ClaimSpec, OwnClaim } from './own-claim.js'
import type { RejectionQueue } from './rejection-queue.js'
import { WorkSignal } from './work-signal.js'

export interface DutyOffer {
  readonly label: string
  readonly wanted: ClaimSpec
  readonly terms: LeaseTerms
  /** Uses one turn. The claim is released afterwards. */
  hold(runner: DutyRunner, claim: OwnClaim, grant: ClaimGrant): Promise<void>
}

/** `interrupted`: the work returned, but may have returned early because it noticed an abort. */
type WorkOutcome = 'returned' | 'interrupted' | { readonly error: unknown }

const restartDelay = { firstMs: 200, maxMs: 30_000 }

export class DutyRunner {
  readonly offer: DutyOffer
  readonly handlers = new HandlerGroup()
  readonly deps: HolderDeps
  readonly #pool: LeasePool
  readonly #rejectionQueue: RejectionQueue
  readonly #locks: LockLosses
  readonly #queued = Promise.withResolvers<void>()
  readonly #gracefulStop: GracefulStop
  /** Set while this process has the turn. */
  #turn: { readonly claim: OwnClaim; readonly over: Promise<void> } | undefined
  /** Set while a run is under way. */
  #signal: WorkSignal | undefined
  #active: AbortController | undefined
  #loop: Promise<void> = Promise.resolve()
  /** The last call of the work, however long it takes. */
  #work: Promise<unknown> = Promise.resolve()
  #settled: Promise<unknown> = Promise.resolve()

  constructor(deps: HolderDeps, pool: LeasePool, rejectionQueue: RejectionQueue, locks: LockLosses, offer: DutyOffer) {
    this.#locks = locks
    this.#rejectionQueue = rejectionQueue
    this.deps = deps
    this.#pool = pool
    this.offer = offer
    this.#gracefulStop = new GracefulStop(deps.clock)
  }

  /** Resolves when the work has settled, or waiting for it is useless. See `#unlessStuck`. */
  get settled(): Promise<unknown> {
    return this.#settled
  }

  /** The lease under which this process has the turn, if it has. */
  get lease(): HeldLease | undefined {
    return this.#turn?.claim.lease
  }

  /** Resolves when the cluster first knows of the offer. */
  get queued(): Promise<void> {
    return this.#queued.promise
  }

  /** May be called again after `stop`. */
  start(): void {
    if (this.#active !== undefined) return
    this.#active = new AbortController()
    const { signal } = this.#active
    this.#loop = this.#loop.then(() => this.#takeTurns(signal))
  }

  /** Aborts the work at once, and resolves when the claim is released. Never rejects. */
  stop(reason: string): Promise<void> {
    this.#active?.abort(this.reason(reason))
    this.#active = undefined
    return this.#loop
  }

  /**
   * For a schedule: starts no further run, and stops once the current run has finished or its time is over. Never rejects.
   * @param timeoutMs Replaces the default time, also that of an earlier call.
   */
  async finish(timeoutMs: number | undefined, reason = 'this process is stopping'): Promise<void> {
    if (this.#turn !== undefined) {
      const { claim, over } = this.#turn
      claim.yield()
      const running = this.#signal === undefined ? [] : [{ lease: claim.lease, work: claim.ticket }]
      const finished = Promise.race([over, this.handlers.deadlocked.promise])
      await this.#gracefulStop.wait(running, finished, timeoutMs ?? defaultStopMs, { isDefault: timeoutMs === undefined })
    }
    void this.stop(reason)
  }

  /** Treats an abort as noticed by the work, so that an aborted run does not count as a success when it returns. */
  assumeAbortSeen(): void {
    this.#signal?.assumeSeen()
  }

  reason(reason: string): SkeinError {
    return abortedError(this.offer.label, `${this.offer.label}: ${reason}`)
  }

  /**
   * Calls the work once and records its outcome. Returns how many runs in a row have failed.
   * The caller must have checked `claim.signal` since its last await.
   */
  async run(claim: OwnClaim, fence: number, work: (turn: Turn) => unknown, timeoutMs?: number): Promise<number> {
    const isScheduled = this.offer.wanted.kind === 'schedule'
    const withdrawn = this.#active?.signal ?? AbortSignal.abort()
    // A schedule's claim can last for months. Each run gets its own signal, so that listeners do not pile up.
    const own = new AbortController()
    const unlisten = whenAborted(claim.signal, () => own.abort(claim.signal.reason))
    const limit = this.#startTimeout(own, timeoutMs)
    const signal = new WorkSignal(() => claim.signal.aborted)
    whenAborted(own.signal, () => signal.abort(own.signal.reason))
    this.#signal = signal
    const turn = { signal: signal.signal, fence: BigInt(fence), node: this.deps.self().node }
    // The work may watch a lock's signal instead of its own, and return early. So locks that are lost from here on affect its
    // outcome.
    const mark = this.#locks.mark()
    const afterReturn = (): WorkOutcome => {
      if (signal.isSeen || (this.#locks.hasAnySince(mark) && !claim.lease.isLive())) return 'interrupted'
      const error = isScheduled ? this.#locks.ofLockTakenSince(mark) : undefined
      return error === undefined ? 'returned' : { error }
    }
    const settled = Promise.withResolvers<void>()
    // The work may stop its own process before its first await.
    this.#settled = settled.promise
    const ended = this.handlers
      .run(() => rejectGenerator('the work', work(turn)))
      .then(afterReturn, (error: unknown): WorkOutcome => ({ error }))
    this.#work = ended
    const outcome = await this.#unlessStuck(claim, ended, own.signal, limit.expired)
    settled.resolve()
    this.#signal = undefined
    const overdue = limit.end()
    if (isScheduled) unlisten()
    // The next turn does not wait for work that timed out. The app set the timeout so that a hung run blocks nothing.
    if (overdue !== undefined) this.#work = Promise.resolve()
    const result = overdue === undefined ? outcome : { error: overdue }
    const end = { ticket: claim.ticket, fence }
    // A scheduled run that returned without seeing an abort is complete, even if it has lost its claim.
    const reportLate = (): Promise<void> =>
      reportLateSuccess(this.deps, 'runs.succeed', { ...end, name: this.offer.wanted.name }, withdrawn)
    if (isScheduled && result === 'stuck') this.#work = ended.then((late) => (late === 'returned' ? reportLate() : undefined))
    if (isScheduled && result === 'returned') {
      const isRecorded = claim.lease.isLive() && (await claim.lease.call('runs.end', end).catch(() => undefined)) !== undefined
      if (!isRecorded || !claim.lease.isLive()) this.#work = reportLate()
      return 0
    }
    // Nothing is reported here, because releasing the claim records the run as interrupted.
    if (result === 'stuck' || result === 'interrupted' || (claim.signal.aborted && overdue === undefined)) return 0
    if (result === 'returned') return await claim.lease.call('runs.end', end)
    own.abort(result.error)
    this.warn('the work failed', result.error)
    const error = Buffer.from(messageOf(result.error).slice(0, runErrorCharsMax)).toString()
    return Math.max(1, await claim.lease.call('runs.end', { ...end, error }))
  }

  /** Aborts the run at its time limit. `end` returns the error if that was the first abort. */
  #startTimeout(run: AbortController, timeoutMs: number | undefined): { expired: AbortSignal; end(): SkeinError | undefined } {
    const expiry = new AbortController()
    if (timeoutMs === undefined) return { expired: expiry.signal, end: () => undefined }
    let error: SkeinError | undefined
    const cancel = this.deps.clock.after(timeoutMs, () => {
      expiry.abort()
      if (run.signal.aborted) return
      const message = `the run timed out after ${timeoutMs} ms; if it needs longer, raise timeoutMs`
      error = new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: this.offer.label, timeoutMs })
      run.abort(error)
    })
    return {
      expired: expiry.signal,
      end() {
        cancel()
        return error
      },
    }
  }

  /**
   * Resolves with the outcome, or with `stuck` if the work is waiting for its own stop. Work that still runs `settleMs` after an
   * abort is also `stuck` once its lease has ended, or the time limit that the app has set for it.
   * @param aborted Must not be the signal that the work received. A listener on that one counts as the work noticing the abort.
   */
  #unlessStuck(
    claim: OwnClaim,
    ended: Promise<WorkOutcome>,
    aborted: AbortSignal,
    expired: AbortSignal,
  ): Promise<WorkOutcome | 'stuck'> {
    const result = Promise.withResolvers<WorkOutcome | 'stuck'>()
    void ended.then(result.resolve)
    const giveUp = (): void => result.resolve('stuck')
    const undo: (() => void)[] = []
    const onOverrun = (): void => {
      const isKept = claim.lease.isLive() && !expired.aborted
      const effect = isKept ? 'no other process can take over' : 'the next run may overlap with it'
      this.warn(
        `the work ignores its signal: it still runs ${settleMs} ms after the abort, and ${effect}. Make it return when the signal aborts`,
      )
      if (isKept) claim.reportOverrun(this.offer.label)
      undo.push(whenAborted(claim.lease.signal, giveUp), whenAborted(expired, giveUp))
    }
    const unlisten = whenAborted(aborted, () => {
      if (this.#active?.signal.aborted !== false) void this.handlers.deadlocked.promise.then(giveUp)
      undo.push(this.deps.clock.after(settleMs, onOverrun))
    })
    return result.promise.finally(() => {
      for (const each of [unlisten, ...undo]) each()
    })
  }

  async #takeTurns(signal: AbortSignal): Promise<void> {
    const { clock, random } = this.deps
    let failures = 0
    /** The last rejection that waiting alone does not fix. */
    let rejection: string | undefined
    while (!signal.aborted) {
      try {
        await this.#takeTurn(signal, rejection !== undefined)
        failures = 0
        rejection = undefined
      } catch (error) {
        if (signal.aborted) return
        if (retryClassOf(error) !== undefined) {
          await pause(clock, backoffMs(failures++, { firstMs: 100, maxMs: 1_000 }, random), signal)
          continue
        }
        if (isSkeinError(error, 'ERR_SKEIN_BAD_ACCESS_KEY')) return this.warn('has ended', error)
        if (rejection !== messageOf(error)) this.warn('cannot start, and will try again', error)
        rejection = messageOf(error)
      }
    }
  }

  async #takeTurn(signal: AbortSignal, wasRejected: boolean): Promise<void> {
    const { label, wanted, terms, hold } = this.offer
    await abortable(this.#work, signal, label)
    const report = wasRejected ? await this.#rejectionQueue.enter(signal) : undefined
    let claim: OwnClaim
    try {
      claim = new OwnClaim(await abortable(this.#pool.get(terms), signal, label), makeId(this.deps.random))
    } catch (error) {
      report?.('refused')
      throw error
    }
    const over = Promise.withResolvers<void>()
    const unlisten = whenAborted(signal, () => claim.lost(signal.reason))
    try {
      await claim.request({ ...wanted, ifFree: false })
      report?.('accepted')
      this.#queued.resolve()
      const grant = await claim.grant
      if (grant === undefined || claim.signal.aborted) return
      this.#turn = { claim, over: over.promise }
      await hold(this, claim, grant)
      if (isSkeinError(claim.signal.reason, 'ERR_SKEIN_LEASE_LOST')) this.warn('the turn ended early', claim.signal.reason)
    } catch (error) {
      if (claim.lease.isLive()) throw error
    } finally {
      this.#turn = undefined
      over.resolve()
      report?.('refused')
      unlisten()
      await claim.release(this.reason('the turn has ended'))
    }
  }

  warn(message: string, error?: unknown): void {
    const { label, wanted } = this.offer
    // The stack of a lost lease shows only skein's timers.
    const hasStack = error instanceof Error && !isSkeinError(error, 'ERR_SKEIN_LEASE_LOST')
    const cause =
      error === undefined ? {} : { error: messageOf(error), ...(hasStack && { stack: handlerStack(messageOf(error.stack)) }) }
    this.deps.logger.warn({ duty: wanted.name, ...cause }, `${label}: ${message}`)
  }
}

/**
 * Implements a turn of a singleton or `onLeader` callback, which is one call. Work that returns keeps the turn, so that no other
 * peer repeats it.
 */
export function holdForWork(work: (turn: Turn) => unknown): DutyOffer['hold'] {
  return async (runner, claim, { fence }) => {
    const ended = Promise.withResolvers<void>()
    // `yielding` aborts when the leader asks for a handover to balance the load, or when the claim ends.
    whenAborted(claim.yielding, () => {
      claim.lost(runner.reason('moves to a peer with fewer duties'))
      ended.resolve()
    })
    if (claim.signal.aborted) return
    const failures = await runner.run(claim, fence, work)
    if (failures === 0) return await ended.promise
    // Keep the claim during the delay. Otherwise the peers would pass failing work around without pause.
    await pause(runner.deps.clock, Math.min(restartDelay.firstMs * 2 ** (failures - 1), restartDelay.maxMs), claim.signal)
  }
}
