/**
 * The leader's background work for job queues. Whenever a queue changes or its timer fires, it wakes idle workers, sends results
 * to waiting callers, and submits a "tidy" command that releases due delayed jobs and deletes old ones.
 * It keeps nothing that a new leader cannot rebuild from the cluster state and from the streams that workers reopen.
 */

import { messageOf } from '../../../base/errors.js'
import type { Logger } from '../../../base/logger.js'
import { queueMicrotask } from '../../../base/timers.js'
import type { Controller } from '../../../control/manager/controllers/leadership.js'
import { keyIn, nameKey } from '../../../model/apps/lease.js'
import { isRevoked, type JobRecord, jobsPerCommand } from '../../../model/apps/queue.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import type { JobEnding } from '../../../protocol/contract/apps/job-flows.js'
import { type EventPage, queueMarkMs, type WorkerNotice } from '../../../protocol/contract/apps/queues.js'
import type { MethodParams } from '../../../protocol/contract/control.js'
import { noLease } from '../../../protocol/store/resources/queue/job.js'
import { jobAsOf, nextToDrop } from '../../../protocol/store/resources/queue/queries.js'
import { moreStartsAtMs } from '../../../protocol/store/resources/queue/rate.js'
import type { QueueView } from '../../../protocol/store/resources/queue/tables.js'
import type { Store } from '../../../protocol/store/store.js'
import type { JobActivity } from '../activity/job-activity.js'
import { ConnectedWorkers, type QueueFollowerDeps } from './connected-workers.js'
import type { WakeFeed } from './feed.js'
import { JobReservations, type ReservationDeps } from './reservations.js'
import { ResultFeeds } from './result-feeds.js'

export interface QueueControllerDeps extends ReservationDeps, QueueFollowerDeps {
  readonly store: Pick<Store, 'view' | 'submit' | 'time' | 'onWrite'>
  readonly logger: Pick<Logger, 'debug'>
}

interface Timer {
  readonly atMs: number
  readonly cancel: () => void
}

/** Jobs that are due within this time share a command. */
const gatherMs = 5
/** Old jobs are dropped this much later, so that many share a command. */
const dropLateMs = 1_000
/** A delay may be longer than a timer allows. */
const sleepMsMax = 60_000
/** The leader's time can jump ahead of the timers, for example after a suspend. */
const checkClockMs = 1_000
const retryMs = 500

export class QueueController implements Controller {
  readonly name = 'queues'
  readonly activity: JobActivity
  readonly workers: ConnectedWorkers
  readonly #deps: QueueControllerDeps
  readonly #results = new ResultFeeds()
  readonly #reservations: JobReservations
  readonly #changed = new Set<string>()
  readonly #timers = new Map<string, Timer>()
  readonly #tidying = new Set<string>()
  #unobserve: (() => void) | undefined
  #cancelHeartbeats: (() => void) | undefined
  #cancelClockChecks: (() => void) | undefined
  #unwatchNamespaces: (() => void) | undefined
  #isStopped = false

  constructor(deps: QueueControllerDeps, activity: JobActivity) {
    this.activity = activity
    this.#deps = deps
    this.workers = new ConnectedWorkers(deps, (queue) => this.#checkSoon(queue))
    this.#reservations = new JobReservations(deps)
  }

  start(): void {
    this.#unobserve = this.#queues.observe((queue, id, job) => {
      if (id !== undefined) this.#results.written(queue, id, job)
      if (job !== undefined && isRevoked(job)) this.workers.notify(queue, job.hold?.lease)
      this.#checkSoon(queue)
    })
    // A reader finds out that its namespace was removed when it is woken.
    this.#unwatchNamespaces = this.#deps.store.onWrite(['namespace'], () => {
      for (const feed of this.activity.events.feeds()) feed.poke()
    })
    for (const record of this.#queues.all()) this.#checkSoon(nameKey(record))
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#unobserve?.()
    this.#unwatchNamespaces?.()
    this.#cancelHeartbeats?.()
    this.#cancelClockChecks?.()
    this.#reservations.watch([])
    for (const { cancel } of this.#timers.values()) cancel()
    for (const feed of this.#feeds()) feed.end()
    this.workers.stop()
  }

  async *follow(
    queue: string,
    request: MethodParams<'queues.follow'>,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<WorkerNotice> {
    if (this.#isStopped) return
    this.#startHeartbeats()
    yield* this.workers.follow(queue, request, signal)
  }

  /**
   * Streams the outcomes of the given jobs. The caller must first ensure that the local state includes every job acknowledged so
   * far.
   */
  async *results(
    { queue: name, ids, versions }: MethodParams<'queues.results'>,
    namespace: string,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<JobEnding[]> {
    if (this.#isStopped) return
    this.#startHeartbeats()
    const { store } = this.#deps
    const queue = keyIn(namespace, name)
    const [nowMs, sinceMs] = [store.time.now(), store.view().namespace(namespace)?.createdAtMs ?? 0]
    const find = (id: string, version = 0): JobRecord | undefined => {
      const stored = this.#queues.index(queue).get(id)
      const job =
        version > 0 ? jobAsOf(this.#queues, queue, id, version, nowMs) : (stored ?? this.#queues.dropped.get(queue, id, nowMs))
      // An earlier namespace of this name may have belonged to another tenant.
      return job === stored || (job !== undefined && job.addedAtMs >= sinceMs) ? job : undefined
    }
    const awaited = (id: string, at: number) => ({ id, version: versions?.[at], job: find(id, versions?.[at]) })
    yield* this.#results.follow(queue, ids.map(awaited), signal)
  }

  async *events(
    { queue, after }: MethodParams<'queues.events'>,
    namespace: string,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<EventPage> {
    if (this.#isStopped) return
    this.#startHeartbeats()
    yield* this.activity.follow(namespace, queue, after, signal)
  }

  get #queues(): QueueView {
    return this.#deps.store.view().queues
  }

  #feeds(): readonly WakeFeed[] {
    return [...this.workers.feeds(), ...this.#results.feeds(), ...this.activity.events.feeds()]
  }

  #startHeartbeats(): void {
    this.#cancelHeartbeats ??= this.#deps.clock.every(queueMarkMs, () => {
      for (const feed of this.#feeds()) feed.poke()
    })
  }

  #checkSoon(queue: string): void {
    if (this.#changed.size === 0) queueMicrotask(() => this.#check())
    this.#changed.add(queue)
  }

  #check(): void {
    const queues = [...this.#changed]
    this.#changed.clear()
    if (this.#isStopped) return
    this.#results.flush()
    this.#reservations.watch(this.#queues.reservations())
    for (const queue of queues) {
      const nowMs = this.#deps.store.time.now()
      this.workers.notifyOfPrefetch(queue)
      // Check again when a tidy is due, when a woken worker has not responded, or when the rate limit allows more starts.
      const tidyMs = this.#tidyAtMs(queue)
      const wakeMs = Math.min(this.workers.wake(queue, nowMs), moreStartsAtMs(this.#queues.record(queue), nowMs))
      if (tidyMs <= nowMs) void this.#tidy(queue)
      this.#scheduleCheck(queue, tidyMs <= nowMs ? wakeMs : Math.min(tidyMs, wakeMs), nowMs)
    }
  }

  #tidyAtMs(queue: string): number {
    if (this.#tidying.has(queue)) return Number.POSITIVE_INFINITY
    if (this.#queues.countHeldBy(noLease) > 0 && this.#queues.index(queue).revoked.size > 0) return 0
    const dueMs = this.#queues.index(queue).nextDue(1)[0]?.atMs ?? Number.POSITIVE_INFINITY
    return Math.min(dueMs, (nextToDrop(this.#deps.store.view(), queue)?.atMs ?? Number.POSITIVE_INFINITY) + dropLateMs)
  }

  #scheduleCheck(queue: string, wantedMs: number, nowMs: number): void {
    if (wantedMs === Number.POSITIVE_INFINITY) return
    const waitMs = Math.min(Math.max(wantedMs - nowMs, gatherMs), sleepMsMax)
    const timer = this.#timers.get(queue)
    if (timer !== undefined && timer.atMs <= nowMs + waitMs) return
    timer?.cancel()
    const cancel = this.#deps.clock.after(waitMs, () => {
      this.#timers.delete(queue)
      this.#checkSoon(queue)
    })
    this.#timers.set(queue, { atMs: nowMs + waitMs, cancel })
    this.#cancelClockChecks ??= this.#deps.clock.every(checkClockMs, () => this.#fireOverdueTimers())
  }

  #fireOverdueTimers(): void {
    const nowMs = this.#deps.store.time.now()
    for (const [queue, { atMs, cancel }] of this.#timers) {
      if (atMs > nowMs) continue
      cancel()
      this.#timers.delete(queue)
      this.#checkSoon(queue)
    }
  }

  async #tidy(queue: string): Promise<void> {
    const { store, logger } = this.#deps
    const record = this.#queues.record(queue)
    if (record === undefined) return
    this.#tidying.add(queue)
    try {
      const op = { op: 'queue.tidy', queue: record.name, count: jobsPerCommand, ...inNamespace(record.namespace) } as const
      await store.submit([op], { by: 'leader' })
      this.#tidying.delete(queue)
      this.#checkSoon(queue)
    } catch (error) {
      logger.debug({ queue: record.name, error: messageOf(error) }, 'delayed or old jobs could not be moved; trying again')
      this.#tidying.delete(queue)
      if (!this.#isStopped) this.#scheduleCheck(queue, store.time.now() + retryMs, store.time.now())
    }
  }
}
