/**
 * Takes and runs a queue worker's jobs under one lease, in the app's process. A new lease starts a new session.
 * The session talks to the leader in exchanges, one at a time. Each is a single request that reports the finished attempts and
 * takes jobs for the free concurrency slots. A "turn" is the id of an exchange. The next turn is announced in advance, so that
 * the leader can take jobs for it early. With `prefetch`, an exchange also takes jobs that wait here for a slot.
 */
import { whenAborted } from '../../base/async/abort.js'
import { messageOf, SkeinError } from '../../base/errors.js'
import { makeId } from '../../base/ids.js'
import { settlesWithin } from '../../base/pause.js'
import { isFailure, isStep, isSuccess, jobsPerCommand } from '../../model/apps/queue.js'
import type { ActivityUpdate, Revocation, TakenJob, WorkerNotice } from '../../protocol/contract/apps/queues.js'
import type { MethodParams } from '../../protocol/contract/control.js'
import type { HeldLease } from '../coordination/held-lease.js'
import { ActivitySender } from './activity/activity-sender.js'
import { type AttemptDeps, type AttemptOutcome, JobAttempt } from './attempt.js'
import { countFitting } from './batch.js'
import type { FailureReporter } from './failure-reporter.js'
import type { RequestWeight } from './input.js'
import type { ChosenLease } from './lease-selector.js'
import { PrefetchedJobs } from './prefetched-jobs.js'
import { stepRefusalOf, weightOfChanges } from './retry-later-error.js'

export type EndedAttempt = MethodParams<'queues.exchange'>['ends'][number]

export interface WorkerSessionDeps extends AttemptDeps {
  readonly worker: string
  readonly concurrency: number
  readonly prefetch: number
  /** The worker's sessions, which share its slots. Only the newest takes jobs. */
  readonly sessions: ReadonlySet<WorkerSession>
  readonly failures: FailureReporter
  /** Reports outcomes after the lease has been lost. Never rejects. */
  readonly reportLate: (ends: readonly EndedAttempt[], after?: Promise<void>) => Promise<void>
}

interface Report extends RequestWeight {
  readonly attempt: JobAttempt
  end: EndedAttempt
  readonly update: ActivityUpdate | undefined
}

/** Without a leader, the next handler starts after this time. */
const roundTripMs = 1_000
/** Without a leader, the log and `onFailed` wait this long for the report of a failure. */
const lateReportMs = 5_000
/** Without a leader, a session that has nothing to report ends after this time. */
const lastExchangeMs = 500

export class WorkerSession {
  readonly id: string
  readonly lease: HeldLease
  readonly #deps: WorkerSessionDeps
  /** Whether the leader is told that handlers may block the lease's renewal. */
  readonly mayBlock: boolean
  readonly #sender: ActivitySender
  /** The attempts that have not ended, including the prefetched ones. */
  readonly #running = new Set<JobAttempt>()
  readonly #prefetched: PrefetchedJobs
  /**
   * The cancelled or replaced attempts in `#running` that ignore their signals. They still hold their jobs, but no longer occupy
   * a slot.
   */
  readonly #hung = new Set<JobAttempt>()
  readonly #reports: Report[] = []
  readonly #done = Promise.withResolvers<void>()
  readonly #unlisten: () => void
  /**
   * The leader's notices of cancelled or replaced jobs, by job id. Each is `[id, turn, 'cancelled' | 'replaced']`. A notice can
   * arrive before the response that delivers its job.
   */
  #revoked: ReadonlyMap<string, Revocation> | undefined
  #exchangeCount = 0
  /** The jobs that the exchange in flight may bring. */
  #taking = 0
  /** The leader may have taken jobs for the next turn, which only an exchange can hand back. */
  #owesExchange = false
  #cancelLastWait: (() => void) | undefined
  #isWoken = false
  #isExchanging = false
  #isRetired = false
  #isClosing = false

  constructor(deps: WorkerSessionDeps, lease: HeldLease, { mayBlock }: Pick<ChosenLease, 'mayBlock'>) {
    this.id = `${deps.worker}.${makeId(deps.random)}`
    this.#deps = deps
    this.lease = lease
    this.mayBlock = mayBlock
    this.#sender = new ActivitySender(deps, lease.id)
    this.#prefetched = new PrefetchedJobs(deps.clock)
    this.#unlisten = lease.signal.aborted
      ? () => undefined
      : whenAborted(lease.signal, () => this.abort(lease.signal.reason, 'lease'))
  }

  /** The number of attempts that run, or wait to start or to be reported. */
  get size(): number {
    return this.#running.size + this.#reports.length
  }

  /** For how many more jobs this session has a slot. */
  get free(): number {
    return this.#isRetired || this.lease.signal.aborted ? 0 : Math.max(0, this.#deps.concurrency - this.#used)
  }

  /** Resolves after `retire` or `close`, when every attempt has ended, and is reported or has lost its lease. */
  get done(): Promise<void> {
    return this.#done.promise
  }

  /** Handles a notice from the leader, which says whether jobs are ready, which are revoked, and whether to prefetch. */
  receive(notice: WorkerNotice): void {
    const { isReady, revoked, mayPrefetch = false } = typeof notice === 'object' ? notice : { isReady: notice, revoked: [] }
    this.#prefetched.allow(mayPrefetch && this.#deps.prefetch > 0 && !this.#isRetired)
    if (revoked.length > 0) {
      this.#revoked = new Map(revoked.map((each) => [each[0], each]))
      for (const attempt of this.#running) this.#checkRevoked(attempt)
    }
    // The first exchange also lets the leader take jobs early.
    if (isReady || this.#exchangeCount === 0) this.wake()
  }

  /** Fills the free slots. */
  wake(): void {
    this.#startPrefetched()
    this.#isWoken = true
    this.#exchangeSoon()
  }

  /** Takes no more jobs, and hands back the prefetched ones. */
  retire(): void {
    this.#isRetired = true
    this.#prefetched.allow(false)
    if (this.#owesExchange && this.size === 0 && !this.#isExchanging)
      this.#cancelLastWait = this.#deps.clock.after(lastExchangeMs, () => this.size === 0 && this.#done.resolve())
    this.#exchangeSoon()
  }

  /** Also hands back the jobs that have not started. Resolves as `done`. */
  close(): Promise<void> {
    this.#isClosing = true
    this.#prefetched.allow(false)
    for (const attempt of this.#running) attempt.withdraw()
    this.retire()
    return this.#done.promise
  }

  abort(reason: unknown, cause: 'stop' | 'lease'): void {
    this.#prefetched.allow(false)
    for (const attempt of this.#running) attempt.abort(reason, cause)
  }

  /** The jobs of all the worker's sessions that occupy a slot, or soon will. */
  get #used(): number {
    let used = 0
    for (const each of this.#deps.sessions) used += each.size - each.#hung.size + (each === this ? 0 : each.#taking)
    return used
  }

  /** Unlike `free`, this reuses a slot before the leader has stored the outcome of its last job. */
  #startPrefetched(): void {
    if (this.#prefetched.size === 0) return
    const busy = this.#used - this.#reports.length - this.#prefetched.size
    for (const attempt of this.#prefetched.take(this.#deps.concurrency - busy))
      this.#deps.starter.add({ attempt, roundTrip: this.#roundTrip })
  }

  #exchangeSoon(): void {
    if (this.#isExchanging) return
    this.#isExchanging = true
    this.#deps.starter.atBreak(() => void this.#exchange())
  }

  async #exchange(): Promise<void> {
    if (!this.lease.isLive()) while (this.#reports.length > 0) this.#reportLate(this.#nextReports())
    const reports = this.#nextReports()
    const { free } = this
    // The leader does not know that the slots of a retired session pass to its successor.
    if (this.#isRetired) for (const each of this.#deps.sessions) if (!each.#isRetired) each.wake()
    const isOwed = this.#isRetired && this.#owesExchange && this.lease.isLive()
    if (reports.length === 0 && !(this.#isWoken && free > 0) && !isOwed) {
      this.#isExchanging = false
      if (!this.#isRetired || this.#running.size > 0) return
      this.#unlisten()
      this.#cancelLastWait?.()
      return this.#done.resolve()
    }
    const take = Math.min(free, jobsPerCommand)
    const room = Math.min(this.#deps.concurrency + this.#deps.prefetch - this.#used, jobsPerCommand)
    const prefetch = this.#prefetched.isOpen ? Math.max(0, room - take) : 0
    this.#isWoken = false
    this.#owesExchange = false
    this.#taking = take
    const { queue } = this.#deps
    const turn = `${this.id}.${this.#exchangeCount++}`
    try {
      const { mayBlock } = this
      const request = {
        queue,
        lease: this.lease.id,
        worker: this.id,
        turn,
        take,
        ...(prefetch > 0 && { prefetch }),
        ...(mayBlock && { mayBlock }),
      }
      const notes = reports.flatMap(({ update }) => update ?? [])
      const nextTurn = `${this.id}.${this.#exchangeCount}`
      const jobs = await this.#send({ ...request, ...(notes.length > 0 && { notes }), nextTurn }, reports)
      this.#owesExchange = jobs.length < take
      // The leader wakes only a worker whose last exchange left a slot empty.
      this.#isWoken ||= jobs.length >= take && take < free
      for (const { attempt, end } of reports) {
        this.#prefetched.reported(attempt)
        this.#deps.failures.ended(attempt, end)
      }
      this.#startPrefetched()
      for (const [at, job] of jobs.entries())
        this.#accept(job, turn, at < take ? 'start' : at < take + prefetch ? 'hold' : 'return')
      this.#startPrefetched()
    } catch (error) {
      // Give up the lease, because renewing it would hold the unreported jobs for ever.
      const message = `the lease is lost: the report of queue ${queue} was refused: ${messageOf(error)}`
      void this.lease.close(new SkeinError('ERR_SKEIN_LEASE_LOST', message, { leaseMs: 0 }, { cause: error }))
      this.#reportLate(reports)
    }
    this.#taking = 0
    this.#deps.starter.atBreak(() => void this.#exchange())
  }

  /** If the cluster cannot store steps yet, reports those attempts without them, so that the worker keeps its lease. */
  async #send(request: Omit<MethodParams<'queues.exchange'>, 'ends'>, reports: readonly Report[]): Promise<readonly TakenJob[]> {
    const send = () => this.lease.call('queues.exchange', { ...request, ends: reports.map(({ end }) => end) })
    try {
      return await send()
    } catch (error) {
      const refusal = stepRefusalOf(error)
      if (refusal === undefined) throw error
      for (const report of reports) {
        const { attempt, end } = report
        if (isStep(end)) report.end = { id: end.id, turn: end.turn, ...attempt.withoutStep(end, refusal) }
      }
      return await send()
    }
  }

  #nextReports(): readonly Report[] {
    return this.#reports.splice(0, countFitting(this.#reports))
  }

  #reportLate(reports: readonly Report[]): void {
    const { reportLate, failures, clock } = this.#deps
    const ends = reports.map(({ end }) => end)
    // Steps are sent apart, because a cluster that cannot store them yet would reject the completions with them.
    void reportLate(ends.filter(({ outcome }) => outcome === 'completed'))
    void reportLate(ends.filter(isStep))
    // Other outcomes are reported only after the lease is closed, because its end decides whether the job is dead. A worker that
    // may block reports all of them, since any outcome frees a job that is reserved for it.
    const others = ends.filter((end) => (this.mayBlock ? !isSuccess(end) : isFailure(end)))
    const reported = settlesWithin(reportLate(others, this.lease.close(undefined)), clock, lateReportMs)
    for (const { attempt, end } of reports) failures.ended(attempt, end, reported)
  }

  /** @param plan An early take may bring more jobs than a retired session has asked for, which it returns. */
  #accept(job: TakenJob, turn: string, plan: 'start' | 'hold' | 'return'): void {
    const attempt = new JobAttempt(this.#deps, job, turn, this.lease, this.#sender, this.#onAttemptEnded)
    this.#running.add(attempt)
    // `job[5]` is the number of failures left. The leader sends 0 for a job that is already cancelled or replaced.
    if (this.#isClosing || plan === 'return' || job[5] === 0) attempt.withdraw()
    else if (plan === 'hold') this.#prefetched.add(attempt)
    else this.#deps.starter.add({ attempt, roundTrip: this.#roundTrip })
    this.#checkRevoked(attempt)
  }

  #checkRevoked(attempt: JobAttempt): void {
    const revocation = this.#revoked?.get(attempt.taken[0])
    if (revocation?.[1] !== attempt.turn) return
    attempt.revoke(revocation[2], () => {
      this.#hung.add(attempt)
      this.wake()
    })
  }

  readonly #onAttemptEnded = (attempt: JobAttempt, ending: AttemptOutcome): void => {
    const id = attempt.taken[0]
    const { items, bytes } = weightOfChanges(ending)
    const own = 3 * (id.length + (ending.error?.length ?? 0) + (ending.stack?.length ?? 0)) + (ending.result?.length ?? 0)
    this.#running.delete(attempt)
    this.#hung.delete(attempt)
    // The outcome may reach a new leader, which does not have the job's progress.
    attempt.activity?.resendProgress()
    const [end, last] = [{ id, turn: attempt.turn, ...ending }, attempt.activity?.unconfirmed()]
    this.#reports.push({
      attempt,
      end,
      update: last?.update,
      items: items + 1 + (last?.items ?? 0),
      bytes: bytes + own + (last?.bytes ?? 0),
    })
    if (this.#deps.prefetch > 0) this.#prefetched.ended(attempt, ending)
    this.#startPrefetched()
    this.#exchangeSoon()
  }

  readonly #roundTrip = (): Promise<unknown> => {
    const { caller, clock, random, queue } = this.#deps
    const sendRequest = async () =>
      await caller.call('queues.get', { queue }, { requestId: makeId(random), deadlineMs: roundTripMs })
    return settlesWithin(sendRequest(), clock, roundTripMs)
  }
}
