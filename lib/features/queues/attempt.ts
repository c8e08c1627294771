/**
 * One attempt at a queue job, in the worker's process: calls the app's handler once, and decides which outcome to report to the
 * leader. The handler's signal aborts on a timeout, a shutdown, the loss of the worker's lease, or when the job is revoked
 * (cancelled or replaced).
 * A handler that has noticed an abort may have returned early, so its return does not count as a success.
 */

import { AsyncResource } from 'node:async_hooks'
import type { Clock } from '../../base/clock.js'
import { abortedError, messageOf, SkeinError } from '../../base/errors.js'
import { packData, unpackData } from '../../base/wire/app-data.js'
import { commitBytesMax, isStep, isSuccess, resultBytesMax } from '../../model/apps/queue.js'
import type { Revocation, TakenJob } from '../../protocol/contract/apps/queues.js'
import type { MethodParams } from '../../protocol/contract/control.js'
import { unexpectedOptionError } from '../coordination/duty-options.js'
import type { HeldLease } from '../coordination/held-lease.js'
import type { LockLosses } from '../coordination/lock-losses.js'
import { WorkSignal } from '../coordination/work-signal.js'
import type { ActivitySender } from './activity/activity-sender.js'
import { AttemptActivity } from './activity/attempt-activity.js'
import { type DependencyDeps, readOutcomes, resultsOf } from './dependencies.js'
import { errorText, stackText } from './error-text.js'
import { isFinal } from './final-error.js'
import { type KeyChanges, keyChangesOf, tooLarge, weightOfKeys } from './input.js'
import { isRetryLater, postponementOf, type RetryLaterError } from './retry-later-error.js'
import type { AttemptStarter } from './starter.js'
import type { Stopwatch } from './stopwatches.js'
import { attemptChannel, traced } from './tracing.js'
import type { Job, Queue } from './types.js'

/**
 * `outcome` is `completed`, `failed`, `final` (no retry) or `timeout`. `released` and `unstarted` hand the job back without
 * counting a failure. With `delayMs`, the handler has put the job off.
 */
export type AttemptOutcome = Omit<MethodParams<'queues.exchange'>['ends'][number], 'id' | 'turn'>

export interface AttemptDeps extends DependencyDeps {
  readonly namespace?: string
  readonly clock: Clock
  readonly starter: AttemptStarter
  readonly locks: LockLosses
  readonly handler: (job: Job<never>) => unknown
  /** The async context in which `work` was called. */
  readonly scope: AsyncResource
  /** @param kind Warnings of one kind are limited in rate. */
  readonly warn: (kind: string, id: string, message: string, stack?: string) => void
}

/** How long an aborted handler may take to return. Its job and its slot wait for that, so a longer time delays the retry. */
export const graceMs = 1_000
/**
 * The grace period for a handler that has not noticed the loss of its lease. It may still succeed, unless its own worker takes
 * the job again.
 */
const lateGraceMs = 5_000

/** `over`: the handler has returned. */
type AbortCause = 'timeout' | 'stop' | 'lease' | 'revoked' | 'over'

const signalOf = Symbol('signal')
/** All jobs share this getter for `signal`. Defining one in each job object would cost more than the rest of an attempt. */
const lazySignal = {
  enumerable: true,
  configurable: true,
  get(this: { [signalOf](): AbortSignal }): AbortSignal {
    return this[signalOf]()
  },
}

export class JobAttempt {
  /** The job as the leader sent it: `[id, data, attempt, group, timeoutMs, failuresLeft]`. */
  readonly taken: TakenJob
  /** The id of the request to the leader in which the worker took this job. */
  readonly turn: string
  /** A context of its own, because `AsyncLocalStorage.enterWith` changes the context in which it is called. */
  readonly scope: AsyncResource
  readonly #deps: AttemptDeps
  readonly #lease: HeldLease
  readonly #sender: ActivitySender
  readonly #ended: (attempt: JobAttempt, ending: AttemptOutcome) => void
  /** Made on first use, because a signal costs more than the rest of an attempt. */
  #signal: WorkSignal | undefined
  #aborted: { readonly reason: unknown; readonly cause: AbortCause } | undefined
  #keys: KeyChanges | undefined
  #activity: AttemptActivity | undefined
  #thrown: unknown
  #stopwatch: Stopwatch | undefined
  #timers: (() => void)[] | undefined
  #phase: 'new' | 'running' | 'over' = 'new'
  #revokedAs: Revocation[2] | undefined

  /**
   * @param ended Called once with the outcome. It is called a second time if the handler succeeds after its lease and its grace
   * period have ended.
   */
  constructor(
    deps: AttemptDeps,
    taken: TakenJob,
    turn: string,
    lease: HeldLease,
    sender: ActivitySender,
    ended: (attempt: JobAttempt, ending: AttemptOutcome) => void,
  ) {
    this.taken = taken
    this.turn = turn
    this.scope = deps.scope.runInAsyncScope(newScope)
    this.#deps = deps
    this.#lease = lease
    this.#sender = sender
    this.#ended = ended
  }

  /** The attempt's number for the app, which starts again at 1 when the job is retried. */
  get number(): number {
    return Math.max(1, this.taken[2] - (this.taken[6] ?? 0))
  }

  /** Why the attempt has failed. */
  get error(): unknown {
    return this.#aborted?.cause === 'timeout' ? this.#aborted.reason : this.#thrown
  }

  /** Undefined unless the handler has reported something. */
  get activity(): AttemptActivity | undefined {
    return this.#activity
  }

  start(): void {
    // An earlier handler may have blocked the event loop beyond the lease.
    if (!this.#lease.isLive()) this.withdraw()
    if (this.#phase !== 'new') return
    this.#phase = 'running'
    void this.scope.runInAsyncScope(this.#run, this)
  }

  /** Call when the handler has returned, or has to wait for the first time. */
  started(): void {
    this.#deps.starter.stopwatches.charge(this.#stopwatch, 'start')
  }

  /** Hands the job back, unless its handler has started. */
  withdraw(): void {
    if (this.#phase === 'new') this.#end({ outcome: 'unstarted' })
  }

  /** Aborts the handler's signal. The attempt ends when the handler returns, or after the grace period. */
  abort(reason: unknown, cause: AbortCause): void {
    this.withdraw()
    if (this.#phase === 'over') return
    this.#abortSignal(reason, cause)
    const waitMs = cause === 'lease' && this.#maySucceed() ? lateGraceMs : graceMs
    this.#after(waitMs, () => {
      this.#warnOfHandler(
        waitMs,
        this.#maySucceed() ? 'the job may be retried while this handler is still running' : 'its result and writes are dropped',
      )
      this.#end(this.#abortedEnding(', and the handler ignored its signal'))
    })
  }

  /**
   * Aborts the attempt because its job was cancelled or replaced. A replacement, or the next job of a group, must not overlap
   * with this handler. In those cases the attempt stays open after the grace period, and `hung` is called instead.
   */
  revoke(explanation: Revocation[2], hung: () => void): void {
    this.withdraw()
    if (this.#phase === 'over' || this.#revokedAs === explanation) return
    this.#revokedAs = explanation
    const [{ queue }, [id, , , group]] = [this.#deps, this.taken]
    const reason = new SkeinError('ERR_SKEIN_JOB_CANCELLED', `the job was ${explanation}`, { queue, id })
    this.#abortSignal(reason, 'revoked')
    if (explanation === 'cancelled' && group === '') this.abort(reason, 'revoked')
    else
      this.#after(graceMs, () => {
        this.#warnOfHandler(graceMs, `its ${group === '' ? 'replacement' : 'group'} waits for it, until a cancel with force`)
        hung()
      })
  }

  /** The outcome in place of a step that the cluster cannot store. A step with only a `cause` still postpones the job. */
  withoutStep({ keys, step, delayMs = 0 }: AttemptOutcome, refusal: SkeinError): AttemptOutcome {
    return (keys ?? step?.data ?? step?.graph) === undefined ? { outcome: 'released', delayMs } : this.#failure(refusal)
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    const [{ handler, starter, locks, queue, namespace }, [id, data, , group, timeoutMs]] = [this.#deps, this.taken]
    const attempt = this.number
    // The handler may watch a lock's signal instead of its own, and return early. So locks that are lost from here on affect the
    // outcome.
    const mark = locks.mark()
    this.#stopwatch = starter.stopwatches.begin(timeoutMs)
    if (timeoutMs > 0) this.#timeOutAfter(timeoutMs)
    try {
      const job = {
        id,
        data: unpackData(data) as never,
        attempt,
        group: group === '' ? undefined : group,
        commit: (...[checks, writes]: Parameters<Job['commit']>) => this.#stageCommit({ checks, writes }),
        results: (of?: Pick<Queue, 'name'>) => this.#outcomes(of).then(resultsOf),
        outcomes: (of?: Pick<Queue, 'name'>) => this.#outcomes(of),
        progress: (value: unknown) => this.#setProgress(value),
        log: (line: string) => this.#openActivity()?.log(line),
        [signalOf]: () => this.#ownSignal(),
      }
      const value = await traced(
        attemptChannel,
        () => ({ queue, namespace, id, data: job.data, attempt, group: job.group }),
        () => handler(Object.defineProperty(job, 'signal', lazySignal) as typeof job & Job<never>),
      )
      this.#succeed(mark, () => this.#completion(value))
    } catch (error) {
      if (isRetryLater(error)) this.#postpone(mark, error)
      else this.#endUnlessAborted(() => this.#failure(error))
    }
  }

  /** Ends an attempt whose handler has finished its job or a step. @throws the loss of a lock that the handler took */
  #succeed(mark: number, ending: () => AttemptOutcome): void {
    const { starter, locks } = this.#deps
    starter.stopwatches.charge(this.#stopwatch, 'unknown')
    // A handler that blocks the event loop returns before the timer can fire.
    const isOverdue = this.#leftMs() < 0
    if (isOverdue) this.#timeOut()
    const sawLockLoss = locks.hasAnySince(mark) && !this.#lease.isLive()
    const isDone = !isOverdue && !sawLockLoss && (this.#maySucceed() || this.#missedStop())
    // A lost lock counts as a failed attempt, because every further attempt might lose its lock too.
    const lockLoss = locks.ofLockTakenSince(mark)
    if (isDone && lockLoss !== undefined) throw lockLoss
    this.#end(isDone ? ending() : this.#abortedEnding())
  }

  /** A step is stored under the same conditions as a completion. */
  #postpone(mark: number, thrown: RetryLaterError): void {
    try {
      const ending = postponementOf(thrown, this.#keys, this.#deps.namespace)
      if (isStep(ending)) this.#succeed(mark, () => ending)
      else this.#endUnlessAborted(() => ending)
    } catch (error) {
      this.#endUnlessAborted(() => this.#failure(error))
    }
  }

  #endUnlessAborted(ending: () => AttemptOutcome): void {
    this.#deps.starter.stopwatches.charge(this.#stopwatch, 'unknown')
    this.#end(this.#maySucceed() ? ending() : this.#abortedEnding())
  }

  #outcomes(of: Pick<Queue, 'name'> | undefined) {
    return readOutcomes(this.#deps, this.taken[0], this.taken[7] === true, of)
  }

  /** True if there was no abort, or only the loss of the lease, which the handler has not noticed. */
  #maySucceed(): boolean {
    return this.#aborted === undefined || (this.#aborted.cause === 'lease' && !this.#signal?.isSeen)
  }

  /** True if a shutdown has aborted the signal, but the handler has not noticed, and its job has not been handed back yet. */
  #missedStop(): boolean {
    return this.#aborted?.cause === 'stop' && this.#phase === 'running' && !this.#signal?.isSeen
  }

  #after(delayMs: number, callback: () => void): void {
    this.#timers ??= []
    this.#timers.push(this.#deps.clock.after(delayMs, callback))
  }

  #leftMs(): number {
    return this.#stopwatch === undefined
      ? Number.POSITIVE_INFINITY
      : this.taken[4] - this.#deps.starter.stopwatches.elapsedMs(this.#stopwatch)
  }

  #timeOutAfter(delayMs: number): void {
    this.#after(delayMs, () => (this.#leftMs() >= 1 ? this.#timeOutAfter(this.#leftMs()) : this.#timeOut()))
  }

  #timeOut(): void {
    const timeoutMs = this.taken[4]
    const message = `the attempt took longer than its timeoutMs of ${timeoutMs}`
    this.abort(new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: 'job', timeoutMs }), 'timeout')
  }

  #ownSignal(): AbortSignal {
    this.#signal ??= new WorkSignal(() => {
      if (!this.#lease.isLive() && this.#phase === 'running') this.#abortSignal(this.#lease.signal.reason, 'lease')
    })
    if (this.#aborted !== undefined) this.#signal.abort(this.#aborted.reason)
    return this.#signal.signal
  }

  #abortSignal(reason: unknown, cause: AbortCause): void {
    if (this.#aborted !== undefined) return
    this.#aborted = { reason, cause }
    this.scope.runInAsyncScope(() => this.#signal?.abort(reason))
  }

  #warnOfHandler(afterMs: number, consequence: string): void {
    const message = `the handler ignores its signal: it still runs ${afterMs} ms after the abort (${messageOf(this.#aborted?.reason)})`
    this.#deps.warn('ignored', this.taken[0], `${message}; ${consequence}`)
  }

  #setProgress(value: unknown): void {
    const fault = this.#openActivity()?.setProgress(value)
    if (fault !== undefined) this.#deps.warn('progress', this.taken[0], `dropped its ${fault.message}`)
  }

  #openActivity(): AttemptActivity | undefined {
    if (this.#phase === 'over') return undefined
    this.#activity ??= new AttemptActivity(this.taken[0], this.turn)
    this.#sender.add(this.#activity)
    return this.#activity
  }

  /** Implements `job.commit`: collects kv checks and writes, which are sent with the job's completion or postponement. */
  #stageCommit(changes: Parameters<typeof keyChangesOf>[1]): void {
    const label = `queue ${this.#deps.queue}: commit`
    if (this.#phase === 'over' && (this.#aborted === undefined || this.#aborted.cause === 'over')) {
      const message = `${label}: the handler of job ${this.taken[0]} has already returned; await the work that calls commit`
      throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'attempt is over', reason: 'not-applicable' })
    }
    // A write also has the shape of a check, so `commit(writes)` would fail later as a conflict.
    if (changes.writes === undefined)
      throw unexpectedOptionError(label, 'writes', 'expected two arrays, as in commit([], writes)', undefined)
    const keys = keyChangesOf(label, changes, this.#keys)
    const { bytes } = weightOfKeys(keys)
    if (bytes > commitBytesMax) throw tooLarge(label, 'bytes of keys and values', bytes, commitBytesMax, 'write less in one job')
    this.#keys = keys
  }

  /** A value that cannot be stored does not fail the attempt. A retry would repeat work that has succeeded. */
  #completion(value: unknown): AttemptOutcome {
    const ending: AttemptOutcome =
      this.#keys === undefined ? { outcome: 'completed' } : { outcome: 'completed', keys: this.#keys }
    if (value === undefined) return ending
    const result = packData(value, 'result', resultBytesMax)
    if (!('message' in result)) return { ...ending, result }
    const error = errorText(result.message)
    this.#deps.warn('completed', this.taken[0], `completed without its ${error}`)
    return { ...ending, error }
  }

  #failure(thrown: unknown): AttemptOutcome {
    this.#thrown = thrown
    const stack = stackText(thrown)
    return { outcome: isFinal(thrown) ? 'final' : 'failed', error: errorText(thrown), ...(stack && { stack }) }
  }

  #abortedEnding(suffix = ''): AttemptOutcome {
    if (this.#aborted?.cause !== 'timeout') return { outcome: 'released' }
    return { outcome: 'timeout', error: errorText(messageOf(this.#aborted.reason) + suffix) }
  }

  #end(ending: AttemptOutcome): void {
    if (this.#phase === 'over' && !isSuccess(ending)) return
    if (this.#phase === 'running') this.#deps.starter.stopwatches.end(this.#stopwatch)
    this.#phase = 'over'
    if (this.#activity !== undefined) this.#sender.remove(this.#activity)
    if (this.#timers !== undefined) for (const cancel of this.#timers) cancel()
    // The job may go to another worker, and work that the handler left behind must not overlap with that.
    if (ending.outcome !== 'completed' || ending.keys !== undefined) this.#abortSignal(attemptOver, 'over')
    this.#ended(this, ending)
  }
}

export function newScope(): AsyncResource {
  return new AsyncResource('skein.job')
}

const attemptOver = abortedError('job', 'the handler has returned, so its attempt is over')
