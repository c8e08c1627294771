/**
 * The worker behind `queue.work`, in the app's process. It obtains a lease, runs a session that takes jobs under it, and passes
 * the leader's notices to that session. It starts a new session when the lease is lost or a longer one is needed, and stops
 * gracefully.
 */
import { abortable, whenAborted } from '../../base/async/abort.js'
import { HandlerGroup } from '../../base/async/handler-group.js'
import { backoffMs } from '../../base/backoff.js'
import { messageOf, SkeinError } from '../../base/errors.js'
import { makeId } from '../../base/ids.js'
import { pause, settlesWithin } from '../../base/pause.js'
import { retryClassOf } from '../../base/retry.js'
import { rejectGenerator } from '../../base/user-code.js'
import type { WorkerNotice } from '../../protocol/contract/apps/queues.js'
import { defaultStopMs, GracefulStop } from '../coordination/graceful-stop.js'
import type { HeldLease } from '../coordination/held-lease.js'
import { reportLateSuccess } from '../coordination/late-success.js'
import type { LeaseTerms } from '../coordination/lease-pool.js'
import type { LeaseProvider } from '../coordination/lease-provider.js'
import { type AttemptDeps, graceMs, newScope } from './attempt.js'
import { type FailureDeps, FailureReporter } from './failure-reporter.js'
import { type ChosenLease, LeaseSelector } from './lease-selector.js'
import { starterOf } from './starter.js'
import type { Job } from './types.js'
import { type EndedAttempt, WorkerSession, type WorkerSessionDeps } from './worker-session.js'

export interface JobWorkerSettings extends Pick<AttemptDeps, 'queue' | 'handler'>, Pick<FailureDeps, 'onFailed'> {
  readonly concurrency: number
  readonly prefetch: number
  readonly lease: LeaseTerms
  readonly stopMs: number | undefined
}

/** How long a stop waits for the response to its last report. Without a response, the jobs are freed when the lease ends. */
const lastReportTimeoutMs = 1_000
/** Rate-limits warnings, because a thousand jobs may fail in a second. Their errors are stored with the jobs anyway. */
const warnEveryMs = 1_000
/**
 * A lease's expiry timer is this late only if the event loop was blocked or the process paused. In a network partition it fires
 * on time.
 */
const blockedMs = 250

export class JobWorker {
  /** The running calls of the handler and of `onFailed`. */
  readonly handlers = new HandlerGroup()
  readonly #holder: LeaseProvider
  readonly #settings: JobWorkerSettings
  readonly #stopping = new AbortController()
  readonly #gracefulStop: GracefulStop
  readonly #leaseSelector: LeaseSelector
  readonly #deps: WorkerSessionDeps
  /** By kind: the last warning, and how many were left out since. */
  readonly #warned = new Map<string, { readonly atMs: number; leftOut: number }>()
  readonly #sessions = new Set<WorkerSession>()
  readonly #isUsing = (lease: HeldLease): boolean => [...this.#sessions].some((session) => session.lease === lease)
  #work: Promise<void> = Promise.resolve()
  #lateReports: Promise<unknown> = Promise.resolve()

  constructor(holder: LeaseProvider, settings: JobWorkerSettings) {
    this.#holder = holder
    this.#settings = settings
    this.#gracefulStop = new GracefulStop(holder.deps.clock)
    this.#leaseSelector = new LeaseSelector(settings.lease, { hasThread: holder.deps.openLease !== undefined })
    const { queue, handler, onFailed, concurrency, prefetch } = settings
    const { run } = this.handlers
    const deps = {
      ...holder.deps,
      locks: holder.locks,
      queue,
      handler: (job: Job<never>) => run(() => rejectGenerator('the handler', handler(job))),
      onFailed: onFailed && ((...args: Parameters<typeof onFailed>) => run(() => onFailed(...args))),
      concurrency,
      prefetch,
      worker: makeId(holder.deps.random),
      sessions: this.#sessions,
      scope: newScope(),
      starter: starterOf(holder.deps.clock),
      warn: this.#warn.bind(this),
    }
    this.#deps = { ...deps, failures: new FailureReporter(deps), reportLate: this.#reportLate.bind(this) }
  }

  /** @throws {SkeinError} ERR_SKEIN_STOPPED */
  start(): void {
    const { queue, stopMs } = this.#settings
    const leave = this.#holder.enlist(
      `queue ${queue}`,
      // The default must not shorten a time that the app has set.
      (timeoutMs = stopMs ?? defaultStopMs) => this.stop(Math.min(timeoutMs, stopMs ?? timeoutMs)),
      this.handlers,
    )
    this.#work = this.#run()
      .then(() => Promise.all([...this.#sessions].map(({ done }) => done)))
      .then(() => this.#finishReports())
      .finally(leave)
  }

  /** Never rejects. Of several calls, the one whose time ends first aborts the jobs. */
  async stop(withinMs: number): Promise<void> {
    const { clock, worker } = this.#deps
    this.#stopping.abort()
    for (const session of this.#sessions) void session.close()
    const running = [...this.#sessions].flatMap(({ size, lease }) => (size === 0 ? [] : { lease, work: worker }))
    await this.#gracefulStop.wait(running, Promise.race([this.#work, this.handlers.deadlocked.promise]), withinMs)
    const reason = new SkeinError('ERR_SKEIN_STOPPED', 'the worker has stopped', { what: 'worker' })
    for (const session of this.#sessions) session.abort(reason, 'stop')
    await settlesWithin(this.#work, clock, graceMs + lastReportTimeoutMs)
  }

  async #run(): Promise<void> {
    const [{ deps, lease: leaseOf }, { signal }] = [this.#holder, this.#stopping]
    for (let failures = 0; !signal.aborted;) {
      const choice = this.#leaseSelector.next(deps.clock.now())
      try {
        const lease = await abortable(leaseOf(choice.terms, this.#isUsing), signal, 'lease')
        // Otherwise this worker would take the jobs again that it has just completed.
        await abortable(this.#lateReports, signal, 'late reports')
        await this.#serve(lease, choice)
        failures = 0
      } catch (error) {
        if (signal.aborted) return
        const isTransient = retryClassOf(error) !== undefined
        if (!isTransient && choice.terms !== this.#settings.lease) this.#leaseSelector.onRejected(deps.clock.now())
        else if (!isTransient) this.#warn('refused', undefined, `the worker gets no jobs, and keeps trying: ${messageOf(error)}`)
        await pause(deps.clock, backoffMs(failures++, { firstMs: 100, maxMs: isTransient ? 1_000 : 30_000 }, deps.random), signal)
      }
    }
  }

  async #reportLate(ends: readonly EndedAttempt[], after = Promise.resolve()): Promise<void> {
    if (ends.length === 0) return
    const [{ deps, stopped }, { queue }, earlier] = [this.#holder, this.#settings, this.#lateReports]
    const report = after.then(() => reportLateSuccess(deps, 'queues.endLate', { queue, ends }, stopped))
    this.#lateReports = report.then(() => earlier)
    await report
  }

  async #finishReports(): Promise<void> {
    await Promise.all([settlesWithin(this.#lateReports, this.#deps.clock, lastReportTimeoutMs), this.#deps.failures.settled()])
  }

  /** Resolves when the worker needs another lease, or when this one has ended or the worker stops, and its attempts are over. */
  async #serve(lease: HeldLease, choice: ChosenLease): Promise<void> {
    const { clock } = this.#deps
    const session = new WorkerSession(this.#deps, lease, choice)
    const retired = Promise.withResolvers<void>()
    const retire = (): void => {
      session.retire()
      retired.resolve()
    }
    const receive = (notice: WorkerNotice): void => {
      // The next job needs a longer lease. This session takes no more jobs, and `#run` starts another.
      if (typeof notice === 'object' && notice.leaseMs !== undefined && session.mayBlock && session.free > 0) {
        this.#leaseSelector.requestTtl(notice.leaseMs)
        retire()
      }
      session.receive(notice)
    }
    // A lease that differs from the usual one is used only for `forMs`.
    const cancel = choice.forMs === undefined ? undefined : clock.after(choice.forMs, () => lease.isLive() && retire())
    // The session may be over before the leader's first notice arrives.
    if (choice.forMs !== undefined) session.wake()
    await Promise.race([this.#follow(session, choice, receive), retired.promise]).finally(cancel)
  }

  /** Passes the leader's notices on until the session is done. */
  async #follow(session: WorkerSession, { wasBlocked }: ChosenLease, receive: (notice: WorkerNotice) => void): Promise<void> {
    const { deps } = this.#holder
    const { queue, concurrency } = this.#settings
    const { lease } = session
    const done = new AbortController()
    this.#sessions.add(session)
    // A worker that stops follows the leader until its jobs have ended, because they can still be cancelled.
    void session.done.then(() => done.abort())
    if (this.#stopping.signal.aborted) void session.close()
    const unlisten = whenAborted(lease.signal, () => {
      if (session.size > 0 && lease.overdueMs > blockedMs) this.#leaseSelector.blocked(lease.ttlMs, deps.clock.now())
    })
    const request = {
      queue,
      lease: lease.id,
      worker: session.id,
      concurrency,
      ...(wasBlocked && { wasBlocked }),
    }
    // Links the lease to this process's task. If that fails, the leader treats the worker as idle.
    if (deps.task !== undefined) lease.call('leases.setTask', { lease: lease.id, task: deps.task }).catch(() => undefined)
    try {
      await lease.follow('queues.follow', request, done.signal, receive)
      if (!this.#stopping.signal.aborted && lease.signal.aborted)
        this.#warn('lease', undefined, `any running jobs are aborted: ${messageOf(lease.signal.reason)}`)
    } finally {
      unlisten()
      await session.close()
      this.#sessions.delete(session)
    }
  }

  #warn(kind: string, id: string | undefined, message: string, stack?: string): void {
    const { clock, logger } = this.#holder.deps
    const { queue } = this.#settings
    const last = this.#warned.get(kind)
    if (last !== undefined && clock.now() < last.atMs + warnEveryMs) return void last.leftOut++
    this.#warned.set(kind, { atMs: clock.now(), leftOut: 0 })
    const more = last?.leftOut ? ` (${last.leftOut} such warnings were left out)` : ''
    logger.warn(
      { queue, ...(id !== undefined && { job: id }), ...(stack && { stack }) },
      `queue ${queue}: ${id === undefined ? '' : `job ${id}: `}${message}${more}`,
    )
  }
}
