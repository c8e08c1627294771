/**
 * The functions that an app has registered with `onStop`, which run at the start of its peer's or client's stop.
 *
 * Managers that stop at the same moment must know in advance that this process needs their quorum, or they would be gone before it
 * could ask. So the process marks a lease for as long as it has such a function. See `peer/stopping/keep-quorum.ts`.
 */
import { abortable, whenAborted } from '../../base/async/abort.js'
import { HandlerGroup, handlerStack } from '../../base/async/handler-group.js'
import { timerMaxMs } from '../../base/clock.js'
import { isError, messageOf, SkeinError } from '../../base/errors.js'
import { pause, settlesWithin } from '../../base/pause.js'
import { retryClassOf } from '../../base/retry.js'
import { rejectGenerator } from '../../base/user-code.js'
import type { OnStop } from '../../protocol/contract/apps/leases.js'
import type { HolderDeps } from './deps.js'
import { defaultTerms, unexpectedOptionError } from './duty-options.js'
import { defaultStopMs } from './graceful-stop.js'
import type { HeldLease } from './held-lease.js'
import type { LeasePool } from './lease-pool.js'

type Work = Parameters<OnStop['onStop']>[0]

/** Without a leader, the work begins after this time. */
const announcementMs = 500
const retryMs = 1_000

export class LastWork {
  readonly handlers = new HandlerGroup()
  readonly #deps: Pick<HolderDeps, 'clock' | 'logger'>
  readonly #pool: LeasePool
  /** A function that is registered twice runs twice. */
  readonly #registered = new Set<{ readonly work: Work }>()
  readonly #stopping = new AbortController()
  readonly #overdue = new AbortController()
  /** The lease that tells the managers about the registered work. */
  #lease: HeldLease | undefined
  #isMarking = false
  #finished: Promise<void> | undefined

  constructor(deps: Pick<HolderDeps, 'clock' | 'logger'>, pool: LeasePool) {
    this.#deps = deps
    this.#pool = pool
  }

  add(work: Work): Disposable {
    if (typeof work !== 'function') throw unexpectedOptionError('onStop', 'work', 'expected a function', work)
    rejectGenerator('onStop: work', work)
    if (this.#stopping.signal.aborted)
      throw new SkeinError('ERR_SKEIN_STOPPED', 'onStop: the stop of this peer or client has begun', { what: 'onStop' })
    const entry = { work }
    this.#registered.add(entry)
    if (!this.#isMarking) void this.#keepLeaseMarked()
    return { [Symbol.dispose]: () => void this.#registered.delete(entry) }
  }

  /**
   * Runs all the work at once. Resolves when it has ended or its time is over, and never rejects. A later call can only shorten the
   * wait. Undefined if nothing is registered.
   */
  finish(timeoutMs = defaultStopMs): Promise<void> | undefined {
    if (!this.#stopping.signal.aborted && this.#registered.size > 0) this.#finished = this.#runAll()
    this.#stopping.abort()
    if (this.#finished === undefined) return undefined
    const cancel = this.#deps.clock.after(Math.min(timeoutMs, timerMaxMs), () => this.#timeOut(timeoutMs))
    void this.#finished.then(cancel)
    return this.#finished
  }

  #timeOut(timeoutMs: number): void {
    const message = `onStop: the work has not ended within ${timeoutMs} ms; if it needs longer, raise the timeoutMs of stop()`
    // A peer that has failed gives no time, and logs its own error.
    if (timeoutMs > 0) this.#deps.logger.warn({ timeoutMs }, message)
    this.#overdue.abort(new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: 'onStop', timeoutMs }))
  }

  async #runAll(): Promise<void> {
    const { clock, logger } = this.#deps
    const { signal } = this.#overdue
    const all = [...this.#registered]
    // The announcement must not queue behind the work's own writes, or wait while the work blocks the event loop. The await also
    // lets work that calls `stop()` find that the stop has begun.
    const announced = abortable(this.#lease?.expectLastWork('running') ?? Promise.resolve(), signal, 'onStop')
    await settlesWithin(announced, clock, announcementMs)
    const ended = Promise.all(all.map(({ work }) => this.#run(work)))
    const deadlocked = this.handlers.deadlocked.promise.then(() =>
      logger.warn({}, 'onStop: the work awaits the stop that runs it, so the stop goes on; remove its call of stop()'),
    )
    await abortable(Promise.race([ended, deadlocked]), signal, 'onStop').catch(() => undefined) // the time is over
  }

  async #run(work: Work): Promise<void> {
    try {
      await this.handlers.run(() => work({ signal: this.#overdue.signal }))
    } catch (error) {
      const stack = isError(error) && { stack: handlerStack(messageOf(error.stack)) }
      this.#deps.logger.warn({ error: messageOf(error), ...stack }, 'onStop: the work failed')
    }
  }

  readonly #isNeeded = (): boolean => this.#registered.size > 0

  /** Marks a new lease whenever the last one has ended. */
  async #keepLeaseMarked(): Promise<void> {
    const { signal } = this.#stopping
    this.#isMarking = true
    while (this.#isNeeded() && !signal.aborted) {
      try {
        const lease = await this.#pool.get(defaultTerms, this.#isNeeded)
        this.#lease = lease
        await lease.expectLastWork(signal.aborted ? 'running' : 'registered')
        const ended = Promise.withResolvers<void>()
        whenAborted(lease.signal, () => ended.resolve())
        await ended.promise
      } catch (error) {
        // The work still runs if this process may not open a lease, as with a read-only key.
        if (retryClassOf(error) === undefined) break
        await pause(this.#deps.clock, retryMs, signal)
      }
    }
    this.#isMarking = false
  }
}
