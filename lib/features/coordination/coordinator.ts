/**
 * Implements distributed locks and duties for one peer or client, and shuts them down in order. A duty is work that runs in one
 * process at a time: a singleton, a cron job or an `onLeader` callback. Both are held under leases that this process keeps
 * renewing. No timer is set and nothing is sent until the app uses one of them.
 */

import { getEventListeners, setMaxListeners } from 'node:events'
import { abortable, whenAborted } from '../../base/async/abort.js'
import { awaitStop, HandlerGroup } from '../../base/async/handler-group.js'
import { timerMaxMs } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import { pause, settlesWithin } from '../../base/pause.js'
import { rejectGenerator } from '../../base/user-code.js'
import { warnOfUnknownOptions } from '../../base/values/unknown-options.js'
import { leaderDuty } from '../../model/apps/lease.js'
import { rejectBareNumber } from '../../model/option-mistakes.js'
import { OptionWarnings } from '../../model/option-warnings.js'
import type {
  Coordination,
  CronRegistration,
  Duty,
  LeaseOptions,
  Lock,
  LockOptions,
  OnStop,
  Registration,
  Turn,
} from '../../protocol/contract/apps/leases.js'
import type { Call, CallHead } from '../../protocol/contract/call.js'
import { countdown, headOf, rejectUnknownOptions, sharedOptions } from '../../protocol/contract/call-options.js'
import type { List } from '../../protocol/contract/objects.js'
import { readParams } from '../../protocol/contract/read-params.js'
import { callClockOf, type HolderDeps } from './deps.js'
import { defaultTerms, labelOf, leaderTerms, termsOf, timeLimitOf, timetableOf, unexpectedOptionError } from './duty-options.js'
import { type DutyOffer, DutyRunner, holdForWork } from './duty-runner.js'
import { defaultStopMs, GracefulStop, settleMs } from './graceful-stop.js'
import type { HeldLease } from './held-lease.js'
import { LastWork } from './last-work.js'
import { LeasePool } from './lease-pool.js'
import { holderKey, type LeaseProvider } from './lease-provider.js'
import { acquireLock, unlessHeld } from './lock.js'
import { OwnLocks } from './own-locks.js'
import { RejectionQueue } from './rejection-queue.js'
import { holdForSchedule } from './schedule.js'

/** How long a stop waits for each response of the cluster. Without a response, the leases expire by themselves. */
const stopResponseTimeoutMs = 1_000
const mayHaveKeys = (lease: HeldLease): boolean => lease.mayHaveKeys

interface FinishingWork {
  readonly jobs: readonly Promise<void>[]
  readonly runs: readonly Promise<void>[]
  /** Undefined unless the app has used `onStop`. */
  readonly lastWork: Promise<void> | undefined
  /** Resolves when the stop's time for the holders of locks and duties is over. */
  readonly overdue: Promise<void>
}

export class Coordinator {
  readonly #deps: HolderDeps
  readonly #pool: LeasePool
  readonly #locks: OwnLocks
  readonly #lastWork: LastWork
  readonly #warnings: OptionWarnings
  readonly #rejectionQueue: RejectionQueue
  /** One runner for each registered duty. A stopped one stays until its duty has been released. */
  readonly #runners = new Set<DutyRunner>()
  readonly #named = new Map<string, DutyRunner>()
  readonly #leaderWork = new Set<DutyRunner>()
  /** The queue workers: the function that finishes each one, mapped to its running handlers. */
  readonly #workers = new Map<(timeoutMs: number | undefined) => Promise<void>, HandlerGroup>()
  readonly #lockBodies = new HandlerGroup()
  readonly #workFinished = new AbortController()
  readonly #holdersStop: GracefulStop
  readonly #hasStopped = Promise.withResolvers<void>()
  #takesJobs = true
  #stopTimeoutMs: number | undefined
  #leadingTerm: number | undefined
  #finishing: FinishingWork | undefined
  #stopped: Promise<void> | undefined

  constructor(deps: HolderDeps) {
    this.#deps = deps
    this.#pool = new LeasePool(deps)
    this.#rejectionQueue = new RejectionQueue(deps)
    this.#locks = new OwnLocks(deps)
    this.#lastWork = new LastWork(deps, this.#pool)
    this.#holdersStop = new GracefulStop(deps.clock)
    this.#warnings = new OptionWarnings(deps.logger)
    setMaxListeners(0, this.#workFinished.signal)
    // Attached to the public object under a symbol, so that `skein/queue` and `skein/cache` can use these leases.
    const holder: LeaseProvider = {
      deps,
      locks: this.#locks.losses,
      stopped: this.#workFinished.signal,
      lease: (terms, pin) => this.#pool.get(terms, pin),
      enlist: (label, finish, handlers) => {
        if (!this.#takesJobs) throw stoppedError(label)
        this.#workers.set(finish, handlers)
        return () => this.#workers.delete(finish)
      },
    }
    Object.defineProperty(this.api.duties, holderKey, { value: holder })
  }

  readonly api: Coordination = {
    locks: {
      acquire: async (name, o, ...extra) => {
        rejectBareNumber('locks.acquire', o, 'waitMs', extra)
        return await this.#acquire(name, o)
      },
      tryAcquire: async (name, o, ...extra) => {
        rejectBareNumber('locks.tryAcquire', o, 'waitMs', extra)
        return await unlessHeld(this.#acquire(name, { ...o, waitMs: o?.waitMs ?? 0 }))
      },
      with: async (name, work, o) => {
        rejectBareNumber('locks.with', o, 'waitMs')
        if (typeof work !== 'function') throw unexpectedOptionError(labelOf('lock', name), 'work', 'expected a function', work)
        rejectGenerator('locks.with: work', work)
        const lock = await this.#acquire(name, o)
        try {
          return await this.#lockBodies.run(() => work(lock))
        } finally {
          await lock.release()
        }
      },
      list: (o) => this.#list('locks.list', { only: 'lock' }, o),
    },
    duties: {
      list: (o) => this.#list('duties.list', {}, o),
      run: async (name, o) => {
        const { caller } = this.#deps
        const clock = callClockOf(this.#deps)
        const label = labelOf('schedule', name)
        const rest = countdown(clock, headOf('duties.run', o))
        // `cron` returns before the cluster knows the schedule.
        const queued = this.#named.get(name)?.queued ?? Promise.resolve()
        await settlesWithin(o?.signal ? abortable(queued, o.signal, label) : queued, clock, rest().deadlineMs)
        await caller.call('duties.run', { name }, rest())
      },
      release: async (name, o) => {
        await this.#deps.caller.call('duties.release', readParams('duties.release', { name }), headOf('duties.release', o))
      },
      evict: async (o) => void (await this.#deps.caller.call('duties.evict', {}, headOf('duties.evict', o))),
    },
    singleton: (name, work, o) => {
      const label = labelOf('singleton', name)
      rejectBareNumber('singleton', o, 'leaseMs')
      rejectUnknownOptions(label, o, ['leaseMs'])
      return this.#register(work, {
        label,
        wanted: { name, kind: 'singleton' },
        terms: termsOf(label, o),
        hold: holdForWork(work),
      })
    },
    cron: (name, expression, work, o) => {
      const label = labelOf('schedule', name)
      const { clock } = this.#deps
      rejectBareNumber('cron', o, 'leaseMs')
      rejectUnknownOptions(label, o, ['timezone', 'missed', 'leaseMs', 'timeoutMs'])
      const timetable = timetableOf(label, expression, o, clock.wallMs())
      const hold = holdForSchedule({ timetable, timeoutMs: timeLimitOf(label, o), offeredMs: clock.now() }, work)
      return this.#register(work, { label, wanted: { name, kind: 'schedule', timetable }, terms: termsOf(label, o), hold })
    },
  }

  readonly onLeader = (work: (turn: Turn) => unknown, o?: LeaseOptions): Registration => {
    const label = 'onLeader'
    rejectBareNumber(label, o, 'leaseMs')
    rejectUnknownOptions(label, o, ['leaseMs'])
    const terms = termsOf(label, o, leaderTerms)
    return this.#register(work, { label, wanted: { name: leaderDuty, kind: 'leader' }, terms, hold: holdForWork(work) })
  }

  readonly onStop: OnStop['onStop'] = (work) => this.#lastWork.add(work)

  /** @param term The Raft term in which this peer leads, or undefined if it does not lead. */
  leadsIn(term: number | undefined): void {
    if (this.#workFinished.signal.aborted) return
    this.#prepareToLead()
    if (term === this.#leadingTerm) return
    this.#leadingTerm = term
    for (const runner of this.#leaderWork) {
      void runner.stop('this peer is no longer the leader')
      if (term !== undefined) runner.start()
    }
  }

  /** The app's functions that a stop waits for. */
  get handlers(): readonly HandlerGroup[] {
    const ofRunners = Array.from(this.#runners, ({ handlers }) => handlers)
    return [this.#lastWork.handlers, this.#lockBodies, ...this.#workers.values(), ...ofRunners]
  }

  get hasLeaderWork(): boolean {
    return this.#leaderWork.size > 0
  }

  readonly #isCandidate = (): boolean => this.hasLeaderWork && this.#deps.mayLead?.() === true

  /** Opens the leases of leader work before an election, which shortens a takeover. A runner retries and reports failures. */
  #prepareToLead(): void {
    if (!this.#isCandidate()) return
    for (const { offer } of this.#leaderWork) this.#pool.get(offer.terms, this.#isCandidate).catch(() => undefined)
  }

  /** Reports a lost link to a manager. Only the leader needs this, because its own leases use no link that could break. */
  managerLost(ofNamespaces: Iterable<Coordinator> = []): void {
    if (this.#leadingTerm !== undefined) for (const each of [this, ...ofNamespaces]) each.#pool.connectionBroke()
  }

  /** The lease for ephemeral keys, which stays open while it may have any. If its signal aborts, the next call opens a new lease. */
  async processLease({ signal }: Pick<CallHead, 'signal'> = {}): Promise<HeldLease> {
    for (;;) {
      const opened = this.#pool.get(defaultTerms, mayHaveKeys)
      const lease = await (signal === undefined ? opened : abortable(opened, signal, 'lease'))
      if (lease.isLive()) return lease
    }
  }

  /**
   * Runs the app's last work, starts no more jobs or cron runs, and aborts what still runs after its time. See `GracefulStop`.
   * Never rejects.
   * @param timeoutMs Replaces the default times. A later call can only shorten the wait.
   */
  finishWork(timeoutMs = this.#stopTimeoutMs): FinishingWork {
    this.#stopTimeoutMs = timeoutMs
    if (this.#takesJobs) this.#announceHeldClaims()
    // A process that is stopping takes over no singleton.
    for (const runner of this.#runners)
      if (runner.offer.wanted.kind === 'singleton' && runner.lease === undefined) void runner.stop('this process is stopping')
    this.#takesJobs = false
    const isDefault = timeoutMs === undefined
    const overdue = this.#holdersStop.wait([], this.#hasStopped.promise, timeoutMs ?? defaultStopMs, { isDefault })
    return { overdue, lastWork: this.#lastWork.finish(timeoutMs), ...this.#finishJobs(timeoutMs) }
  }

  #finishJobs(timeoutMs: number | undefined): Pick<FinishingWork, 'jobs' | 'runs'> {
    const schedules = [...this.#runners].filter(({ offer }) => offer.wanted.kind === 'schedule')
    return {
      jobs: [...this.#workers.keys()].map((finish) => finish(timeoutMs)),
      runs: schedules.map((each) => each.finish(timeoutMs)),
    }
  }

  /** The holder of a lock or a singleton may also write when its signal aborts. */
  #announceHeldClaims(): void {
    const duties = [...this.#runners].flatMap(({ offer, lease }) => (offer.wanted.kind === 'schedule' ? [] : lease))
    for (const lease of new Set([...this.#locks.leases, ...duties])) void lease?.expectLastWork('releasing')
  }

  /**
   * Lets queue jobs and cron runs finish. Then aborts all work and locks, waits for the work to settle and the locks to be
   * released, and ends the leases. A lease whose work outlasts the stop's time is only no longer renewed. Never rejects. Idempotent.
   * @param quorumGone Aborts when too few managers remain to respond.
   * @param together The coordinators of the process's namespaces, which stop now too. Their work is awaited as well.
   */
  stop(quorumGone?: AbortSignal, together: readonly Coordinator[] = []): Promise<void> {
    this.#stopped ??= this.#stop(quorumGone, together).finally(this.#hasStopped.resolve)
    return this.#stopped
  }

  async #stop(quorumGone: AbortSignal | undefined, together: readonly Coordinator[]): Promise<void> {
    const { jobs, runs, overdue } = this.#finishOnce()
    if (jobs.length + runs.length > 0) {
      // Without a quorum, no completion could commit.
      const unlisten = whenAborted(quorumGone, () => this.#finishJobs(0))
      void Promise.all([...jobs, ...runs]).then(unlisten)
    }
    if (jobs.length > 0) await Promise.all(jobs)
    const stop = (runner: DutyRunner) => runner.stop('this process is stopping')
    // Leader work goes on for now, because no other peer can take it over while this one leads.
    for (const runner of this.#runners) if (runner.offer.wanted.kind === 'singleton') void stop(runner)
    // A job or cron run of any namespace may need this one's locks, job results and queue events.
    const all = [...new Set([this, ...together])]
    const work = all.flatMap((each) => [...each.#finishOnce().jobs, ...each.#finishOnce().runs])
    if (work.length > 0) await Promise.all(work)
    const runners = [...this.#runners]
    const released = Promise.all(runners.map(stop))
    // An aborted run may return early because its lock or its queue's stream ends, without checking its own signal.
    if (this.#locks.holdsAny || getEventListeners(this.#workFinished.signal, 'abort').length > 0)
      for (const runner of all.flatMap((each) => [...each.#runners])) runner.assumeAbortSeen()
    this.#workFinished.abort(stoppedError('queue'))
    if (runners.length === 0 && this.#pool.isEmpty) return await this.#pool.close(stoppedError('lease'))
    // More time would not help a callback that awaits this stop.
    const locksOverdue = Promise.race([overdue, this.#lockBodies.deadlocked.promise])
    void this.#locks.abortHeld(stoppedError('lock'), locksOverdue)
    const settled = Promise.all(runners.map((runner) => runner.settled))
    if (!(await settlesWithin(settled, this.#deps.clock, settleMs))) await Promise.race([settled, overdue])
    // Aborted work may have needed a lock to finish. From here on, no lock is granted.
    this.#locks.rejectFurther(stoppedError('lock'))
    await this.#locks.abortHeld(stoppedError('lock'), locksOverdue)
    this.#abandonOverrun()
    await this.#waitBriefly(released, quorumGone)
    await this.#waitBriefly(this.#pool.close(stoppedError('lease')), quorumGone)
  }

  /** Leaves the names of unfinished work to expire, which gives the process time to exit before another one takes over. */
  #abandonOverrun(): void {
    const [first, ...others] = this.#pool.abandonOverrun(stoppedError('lease'))
    if (first === undefined) return
    const label = `${first}${others.length > 0 ? ` and ${others.length} more` : ''}`
    const message = `${label}: still held when the stop timed out, so its lease is no longer renewed; exit this process now. Return or release when the signal aborts, or raise the timeoutMs of stop()`
    this.#deps.logger.warn({}, message)
  }

  #finishOnce(): FinishingWork {
    this.#finishing ??= this.finishWork()
    return this.#finishing
  }

  async #waitBriefly(response: Promise<unknown>, quorumGone: AbortSignal | undefined): Promise<void> {
    const done = new AbortController()
    await Promise.race([
      response,
      pause(this.#deps.clock, stopResponseTimeoutMs, AbortSignal.any([done.signal, quorumGone ?? done.signal])),
    ])
    done.abort()
  }

  async #acquire(name: string, o: LockOptions | undefined): Promise<Lock> {
    this.#rejectTaken(labelOf('lock', name), name)
    return await acquireLock(this.#deps, this.#pool, this.#locks, name, o)
  }

  #register(work: unknown, offer: DutyOffer): CronRegistration {
    const { label } = offer
    const { name, kind } = offer.wanted
    if (typeof work !== 'function') throw unexpectedOptionError(label, 'work', 'expected a function', work)
    rejectGenerator(`${label}: work`, work)
    if (this.#stopped !== undefined) throw stoppedError(label)
    this.#rejectTaken(label, name)
    const runner = new DutyRunner(this.#deps, this.#pool, this.#rejectionQueue, this.#locks.losses, offer)
    this.#runners.add(runner)
    if (kind === 'leader') this.#leaderWork.add(runner)
    else this.#named.set(name, runner)
    if (kind !== 'leader' || this.#leadingTerm !== undefined) runner.start()
    this.#prepareToLead()
    const stop = async (o?: { readonly timeoutMs?: number | undefined }): Promise<void> => {
      this.#leaderWork.delete(runner)
      if (this.#named.get(name) === runner) this.#named.delete(name)
      const [graceMs, reason] = [this.#graceOf(offer, o), 'the app withdrew the work']
      const finished =
        graceMs === undefined ? runner.stop(reason) : runner.finish(graceMs, reason).then(() => runner.stop(reason))
      const released = finished.then(() => void this.#runners.delete(runner))
      // Work that takes even longer keeps its name, because this process goes on renewing its lease.
      const waitMs = Math.min((graceMs ?? 0) + defaultStopMs, timerMaxMs)
      await awaitStop(settlesWithin(released, this.#deps.clock, waitMs), [runner.handlers])
    }
    return { stop, [Symbol.asyncDispose]: () => stop(), [Symbol.dispose]: () => void stop() }
  }

  /** The time that a registration's `stop` gives its run. It never throws, and as a listener it may receive anything. */
  #graceOf({ label, wanted }: DutyOffer, o: { readonly timeoutMs?: unknown } | undefined): number | undefined {
    if (o?.constructor === Object) warnOfUnknownOptions(`${label}: stop`, o, ['timeoutMs'], { ignored: sharedOptions })
    const timeoutMs = o?.timeoutMs
    if (timeoutMs === undefined && typeof o !== 'number') return undefined
    if (wanted.kind !== 'schedule') {
      this.#warnings.ofWrite(`${label}: stop: timeoutMs: only a cron job has this option, so the signal aborts at once`)
      return undefined
    }
    if (typeof timeoutMs === 'number' && timeoutMs >= 0) return timeoutMs
    this.#warnings.ofWrite(`${label}: stop: expected { timeoutMs } with milliseconds, so a run gets ${defaultStopMs} ms`)
    return defaultStopMs
  }

  #rejectTaken(label: string, name: string): void {
    const kind = this.#named.get(name)?.offer.wanted.kind
    if (kind === undefined) return
    const message = `${label}: this process already has a ${kind} with this name; stop it first, or choose another name`
    throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind, name })
  }

  async #list(call: string, filter: { readonly only?: 'lock' }, o: Call | undefined): Promise<List<Duty>> {
    const list = await this.#deps.caller.call('duties.list', filter, headOf(call, o))
    const items = list.items.map(({ holder, holders, runs, ...duty }) => ({
      ...duty,
      ...(holder && { holder: { ...holder, fence: BigInt(holder.fence) } }),
      ...(holders && { holders: holders.map((each) => ({ ...each, fence: BigInt(each.fence) })) }),
      runs: runs.map((run) => ({ ...run, fence: BigInt(run.fence) })),
    }))
    return { ...list, items }
  }
}

function stoppedError(what: string): SkeinError {
  return new SkeinError('ERR_SKEIN_STOPPED', `${what}: this peer or client has stopped`, { what })
}
