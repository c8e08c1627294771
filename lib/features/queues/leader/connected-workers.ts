/**
 * Tracks the queue workers that have a stream open to the leader ("followers", unrelated to Raft), and wakes idle ones when jobs
 * can start.
 *
 * A woken worker makes an exchange: one request that reports its finished jobs and takes new ones, identified by its "turn". In
 * an early take, the leader assigns the jobs before that request arrives, which saves a round trip.
 */

import { keyIn } from '../../../model/apps/lease.js'
import { workerOf } from '../../../model/apps/queue.js'
import type { WorkerNotice } from '../../../protocol/contract/apps/queues.js'
import type { MethodParams } from '../../../protocol/contract/control.js'
import { allowsPrefetch, countStartableJobs, nextFor } from '../../../protocol/store/resources/queue/queries.js'
import type { QueueView } from '../../../protocol/store/resources/queue/tables.js'
import type { Store } from '../../../protocol/store/store.js'
import { type EarlyTakeDeps, EarlyTakes, type NextExchange, wakeTimeoutMs } from './early-takes.js'
import { WakeFeed } from './feed.js'
import { revocationsFor } from './present.js'

export interface QueueFollowerDeps extends EarlyTakeDeps {
  readonly store: Pick<Store, 'view' | 'submit' | 'time'>
}

interface ConnectedWorker {
  readonly lease: string
  /** The worker recently blocked its event loop for longer than its lease. */
  readonly wasBlocked: boolean
  readonly feed: WakeFeed
  /** How many more jobs it could run after its last exchange. 0 once it has been woken. */
  free: number
  /** After a wake-up, it is expected to take this many jobs, until this time. */
  woken: { readonly jobs: number; readonly untilMs: number } | undefined
  /** It has to make an exchange, even if the tables show no job that can start. */
  mustExchange: boolean
  /** The exchange that arrived last. */
  latest?: WorkerExchange
  /** Undefined while an exchange is under way. */
  next: NextExchange | undefined
  /** It was too slow to collect an early take, and gets no other until this time. */
  slowUntilMs: number
  /** What its last notice said. */
  mayPrefetch: boolean
}

/** An exchange on its way through the leader. */
export interface WorkerExchange {
  /** Set if jobs were taken early for this exchange. Resolves with whether that take was committed. */
  readonly early: Promise<boolean> | undefined
  /** The exchange was applied, and left `free` of the worker's slots empty. */
  done(free: number, nextTurn: string | undefined): void
}

/**
 * How long a slow worker gets no early takes. Putting uncollected jobs back costs a commit, which a distant worker must not cause
 * for every job.
 */
const slowForMs = 60_000

export class ConnectedWorkers {
  readonly earlyTakes: EarlyTakes
  readonly #deps: QueueFollowerDeps
  readonly #changed: (queue: string) => void
  /** By the queue's key, then by worker. The worker that has been idle longest comes first. */
  readonly #byQueue = new Map<string, Map<string, ConnectedWorker>>()

  /** @param changed Called when `wake` may have something new to do. */
  constructor(deps: QueueFollowerDeps, changed: (queue: string) => void) {
    this.#deps = deps
    this.#changed = changed
    this.earlyTakes = new EarlyTakes(deps)
  }

  stop(): void {
    this.earlyTakes.stop()
    this.#byQueue.clear()
  }

  /** A worker that changes its lease has several sessions for a while. */
  workersOf(queue: string): number {
    return new Set([...(this.#byQueue.get(queue)?.keys() ?? [])].map(workerOf)).size
  }

  hasBlockedWorker(queue: string): boolean {
    return this.#followersOf(queue).some(({ wasBlocked }) => wasBlocked)
  }

  feeds(): readonly WakeFeed[] {
    return [...this.#byQueue.keys()].flatMap((queue) => this.#followersOf(queue).map(({ feed }) => feed))
  }

  /** Sends a notice to the workers of a lease. */
  notify(queue: string, lease: string | undefined): void {
    for (const follower of this.#followersOf(queue)) if (follower.lease === lease) follower.feed.poke()
  }

  /** Notifies the workers if the queue has begun or ceased to allow prefetching, as at a pause. */
  notifyOfPrefetch(queue: string): void {
    const mayPrefetch = allowsPrefetch(this.#deps.store.view(), queue)
    for (const follower of this.#byQueue.get(queue)?.values() ?? [])
      if (follower.mayPrefetch !== mayPrefetch) follower.feed.poke()
  }

  /** Opens a worker's stream of notices. Each notice has the full state, so the periodic heartbeat also makes up for a lost one. */
  follow(queue: string, request: MethodParams<'queues.follow'>, signal: AbortSignal | undefined): AsyncGenerator<WorkerNotice> {
    const { lease, worker, concurrency: free, wasBlocked = false } = request
    const feed = new WakeFeed()
    // The previous leader may have taken jobs for it, and died before the worker heard of them.
    const mustExchange = this.#queues.countHeldBy(lease) > 0
    const follower: ConnectedWorker = {
      lease,
      wasBlocked,
      feed,
      free,
      woken: undefined,
      mustExchange,
      next: undefined,
      slowUntilMs: 0,
      mayPrefetch: false,
    }
    const workers = this.#byQueue.get(queue) ?? new Map<string, ConnectedWorker>()
    const earlier = workers.get(worker)
    earlier?.feed.end()
    follower.mustExchange ||= earlier?.mustExchange === true
    this.#byQueue.set(queue, workers.set(worker, follower))
    feed.poke()
    const notice = () => this.#noticeFor(queue, follower)
    return feed.read(signal, notice, () => {
      if (follower.next !== undefined) void this.earlyTakes.withdraw(follower.next)
      if (workers.get(worker) !== follower) return
      workers.delete(worker)
      if (workers.size === 0) this.#byQueue.delete(queue)
      this.#changed(queue)
    })
  }

  /**
   * Call when a worker's exchange arrives.
   * @param isRepeated The request was already applied, so the worker may be past the turn that it names as its next.
   */
  arrived(worker: string, nextExchange: NextExchange, isRepeated: boolean): WorkerExchange {
    const queue = keyIn(nextExchange.namespace, nextExchange.queue)
    const early = this.earlyTakes.collect(nextExchange)
    const exchange: WorkerExchange = {
      early,
      done: (free, nextTurn) => {
        const workers = this.#byQueue.get(queue)
        const follower = workers?.get(worker)
        if (workers === undefined || follower === undefined) return
        follower.free = free
        follower.woken = undefined
        if (follower.latest === exchange) {
          follower.mustExchange = false
          follower.next = nextTurn === undefined || free === 0 ? undefined : { ...nextExchange, turn: nextTurn }
        }
        workers.delete(worker)
        workers.set(worker, follower)
        this.#changed(queue)
      },
    }
    const follower = this.#byQueue.get(queue)?.get(worker)
    if (follower !== undefined && (early !== undefined || !isRepeated || follower.next?.turn === nextExchange.turn)) {
      follower.latest = exchange
      follower.next = undefined
    }
    return exchange
  }

  /**
   * A job without a delay or a group was proposed. If none waits, a worker is woken now: its exchange follows the job in the log, so
   * the two commits overlap.
   */
  proposed(queue: string): void {
    const index = this.#queues.index(queue)
    if (index.count('waiting') === 0) this.#wakeAhead(queue, index.count('active') === 0)
  }

  /** Wakes as many idle workers as the jobs need. Returns when to check again. */
  wake(queue: string, nowMs: number): number {
    let jobs = countStartableJobs(this.#queues, queue, nowMs)
    const workers = jobs === 0 ? [] : this.#followersOf(queue)
    for (const { woken } of workers) if (woken !== undefined && woken.untilMs > nowMs) jobs -= woken.jobs
    for (const follower of workers) {
      const { free, lease } = follower
      const job = free === 0 ? undefined : nextFor(this.#queues, queue, lease)
      if (job === undefined) continue
      if (jobs <= 0) return nowMs + wakeTimeoutMs
      // Taking a job whose worker was lost stops that worker from reporting a late success. So such a job is never taken early,
      // only by a worker that responds.
      if (job.tries.lostTurn === undefined) this.#takeEarly(queue, follower, nowMs)
      this.#wakeUp(follower, Math.min(jobs, free), nowMs)
      jobs -= free
    }
    return Number.POSITIVE_INFINITY
  }

  get #queues(): QueueView {
    return this.#deps.store.view().queues
  }

  #followersOf(queue: string): readonly ConnectedWorker[] {
    return [...(this.#byQueue.get(queue)?.values() ?? [])]
  }

  /**
   * Wakes one worker for a job that is not committed yet.
   * @param isAtRest False on a busy queue, whose workers are about to ask anyway. A worker is then woken only for an early take.
   */
  #wakeAhead(queue: string, isAtRest: boolean): void {
    const [workers, nowMs] = [this.#followersOf(queue), this.#deps.store.time.now()]
    if (this.#queues.record(queue)?.isPaused) return
    if (workers.some(({ woken }) => woken !== undefined && woken.jobs > 0 && woken.untilMs > nowMs)) return
    const follower = workers.find(({ free }) => free > 0)
    if (follower === undefined) return
    const isTaken = this.#takeEarly(queue, follower, nowMs)
    if (!isTaken && !isAtRest) return
    follower.mustExchange = true
    this.#wakeUp(follower, isTaken ? follower.free : 1, nowMs)
  }

  #wakeUp(follower: ConnectedWorker, jobs: number, nowMs: number): void {
    follower.woken = { jobs, untilMs: nowMs + wakeTimeoutMs }
    follower.free = 0
    follower.feed.poke()
  }

  #takeEarly(queue: string, follower: ConnectedWorker, nowMs: number): boolean {
    if (follower.next === undefined || follower.slowUntilMs > nowMs) return false
    const isTaken = this.earlyTakes.begin(follower.next, follower.free, {
      committed: () => {
        follower.woken = undefined
        this.#changed(queue)
      },
      withdrawn: () => {
        follower.slowUntilMs = this.#deps.store.time.now() + slowForMs
        this.#wakeAhead(queue, true)
      },
    })
    follower.mustExchange ||= isTaken
    return isTaken
  }

  /**
   * Tells the worker whether to make an exchange (`isReady`), which of its jobs were cancelled or replaced (`revoked`),
   * whether the next job needs a longer lease (`leaseMs`), and whether it may hold jobs that it has not started (`mayPrefetch`).
   */
  #noticeFor(queue: string, follower: ConnectedWorker): WorkerNotice {
    const { lease, mustExchange } = follower
    const [queues, nowMs] = [this.#queues, this.#deps.store.time.now()]
    const next = countStartableJobs(queues, queue, nowMs) > 0 ? nextFor(queues, queue, lease) : undefined
    const [isReady, leaseMs] = [mustExchange || next !== undefined, next?.tries.leaseMsMin]
    const revoked = revocationsFor(lease, queues.index(queue).revoked)
    follower.mayPrefetch = allowsPrefetch(this.#deps.store.view(), queue)
    const notice = follower.mayPrefetch ? { isReady, revoked, mayPrefetch: true as const } : { isReady, revoked }
    if (leaseMs !== undefined && leaseMs > (this.#deps.store.view().leases.lease(lease)?.ttlMs ?? leaseMs))
      return { ...notice, leaseMs }
    return revoked.length === 0 && !follower.mayPrefetch ? isReady : notice
  }
}
