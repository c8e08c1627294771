/** Runs a handler once, and decides how its attempt has ended. */
import type { Clock } from '../base/clock.js'
import { messageOf, SkeinError } from '../base/errors.js'
import type { Params } from '../contract/control.js'
import type { TakenJob } from '../contract/queues.js'
import { unexpected } from '../coordination/duty-options.js'
import type { HeldLease } from '../coordination/held-lease.js'
import { guarded } from '../coordination/own-claim.js'
import { commitBytesMax, resultBytesMax } from '../model/queue.js'
import { packData, unpackData } from '../wire/job-data.js'
import { errorText } from './error-text.js'
import { isFinal } from './final-error.js'
import { type KeyChanges, keyChangesOf, tooLarge, weightOfKeys } from './input.js'
import type { Job } from './types.js'

export type Ending = Omit<Params<'queues.exchange'>['ends'][number], 'id' | 'turn'>

export interface AttemptWorld {
  readonly queue: string
  readonly clock: Clock
  readonly handler: (job: Job<never>) => unknown
  /** @param kind Warnings of one kind are limited in rate. */
  warn(kind: string, id: string, words: string): void
}

/** How long an aborted handler may take to return. Its job and its slot wait for that, so a longer time delays the retry. */
export const graceMs = 1_000

export class Attempt {
  readonly #world: AttemptWorld
  readonly #taken: TakenJob
  readonly #lease: HeldLease
  readonly #ended: (ending: Ending) => void
  /** Made on first use, because a signal costs more than the rest of an attempt. */
  #controller: AbortController | undefined
  #aborted: { readonly reason: unknown; readonly outcome: 'timeout' | 'released' } | undefined
  #keys: KeyChanges | undefined
  #cancelTimer: (() => void) | undefined
  #isOver = false

  /** @param ended Called once. */
  constructor(world: AttemptWorld, taken: TakenJob, lease: HeldLease, ended: (ending: Ending) => void) {
    this.#world = world
    this.#taken = taken
    this.#lease = lease
    this.#ended = ended
  }

  /** Never rejects. */
  async run(): Promise<void> {
    const [{ clock, handler }, [id, data, attempt, group, timeoutMs]] = [this.#world, this.#taken]
    const startMs = timeoutMs > 0 ? clock.now() : 0
    if (timeoutMs > 0) this.#cancelTimer = clock.after(timeoutMs, () => this.#timeOut())
    const signal = (): AbortSignal => this.#signal()
    let ending: Ending
    try {
      const job: Job<never> = {
        id,
        data: unpackData(data) as never,
        attempt,
        group: group === '' ? undefined : group,
        commit: (checks, writes) => this.#stage({ checks, writes }),
        get signal() {
          return signal()
        },
      }
      const value = await handler(job)
      // A handler that blocks the event loop returns before the timer can fire.
      if (timeoutMs > 0 && clock.now() - startMs > timeoutMs) this.#timeOut()
      ending = this.#completion(value)
    } catch (error) {
      ending = { outcome: isFinal(error) ? 'final' : 'failed', error: errorText(error) }
    }
    this.#end(ending)
  }

  /** The attempt ends when the handler returns, or after `graceMs`. */
  abort(reason: unknown, outcome: 'timeout' | 'released' = 'released'): void {
    if (this.#isOver || this.#aborted !== undefined) return
    this.#aborted = { reason, outcome }
    this.#cancelTimer?.()
    this.#cancelTimer = this.#world.clock.after(graceMs, () => {
      const words = `the handler ignores its signal: it still runs ${graceMs} ms after the abort (${messageOf(reason)}); its result and writes are dropped`
      this.#world.warn('ignored', this.#taken[0], words)
      this.#end({ outcome }, ', and the handler ignored its signal')
    })
    this.#controller?.abort(reason)
  }

  #timeOut(): void {
    const timeoutMs = this.#taken[4]
    const words = `the attempt took longer than its timeoutMs of ${timeoutMs}`
    this.abort(new SkeinError('ERR_SKEIN_TIMEOUT', words, { what: 'job', timeoutMs }), 'timeout')
  }

  #signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController()
      // After a pause, a handler's timer can fire before that of the lease, while another worker already has the job.
      guarded(this.#controller.signal, this.#lease)
    }
    if (this.#aborted !== undefined) this.#controller.abort(this.#aborted.reason)
    return this.#controller.signal
  }

  #stage(changes: Parameters<typeof keyChangesOf>[1]): void {
    const label = `queue ${this.#world.queue}: commit`
    if (this.#isOver && (this.#aborted === undefined || this.#aborted.reason === attemptOver)) {
      const words = `${label}: the handler of job ${this.#taken[0]} has already returned; await the work that calls commit`
      throw new SkeinError('ERR_SKEIN_PRECONDITION', words, { what: 'attempt is over' })
    }
    // A write also has the shape of a check, so `commit(writes)` would fail later as a conflict.
    if (changes.writes === undefined)
      throw unexpected(label, 'writes', 'expected two arrays, as in commit([], writes)', undefined)
    const keys = keyChangesOf(label, changes, this.#keys)
    const { bytes } = weightOfKeys(keys)
    if (bytes > commitBytesMax) throw tooLarge(label, 'bytes of keys and values', bytes, commitBytesMax, 'write less in one job')
    this.#keys = keys
  }

  /** A value that cannot be stored does not fail the attempt. A retry would repeat work that has succeeded. */
  #completion(value: unknown): Ending {
    const ending: Ending = this.#keys === undefined ? { outcome: 'completed' } : { outcome: 'completed', keys: this.#keys }
    if (value === undefined || this.#aborted !== undefined) return ending
    const result = packData(value, 'result', resultBytesMax)
    return result instanceof Uint8Array ? { ...ending, result } : { ...ending, error: errorText(result.words) }
  }

  #end(own: Ending, remark = ''): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#cancelTimer?.()
    const aborted = this.#aborted
    const ending =
      aborted === undefined ? own : { outcome: aborted.outcome, error: errorText(messageOf(aborted.reason) + remark) }
    if (ending.error !== undefined && ending.outcome !== 'released') {
      const what = ending.outcome === 'completed' ? 'completed without its' : `attempt ${this.#taken[2]} failed:`
      this.#world.warn(ending.outcome, this.#taken[0], `${what} ${ending.error}`)
    }
    // The job may go to another worker, and work that the handler left behind must not overlap with that.
    if (aborted === undefined && (ending.outcome !== 'completed' || ending.keys !== undefined)) {
      this.#aborted = { reason: attemptOver, outcome: 'released' }
      this.#controller?.abort(attemptOver)
    }
    this.#ended(ending)
  }
}

const attemptOver = new SkeinError('ERR_SKEIN_ABORTED', 'the handler has returned, so its attempt is over', { what: 'job' })
