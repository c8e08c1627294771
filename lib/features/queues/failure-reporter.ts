/**
 * Logs a queue worker's failed attempts and calls the app's `onFailed`, after the failure has been reported to the cluster. A job
 * is dead when it will not be retried.
 */
import { isError, SkeinError } from '../../base/errors.js'
import { makeId } from '../../base/ids.js'
import { unpackData } from '../../base/wire/app-data.js'
import { isFailure } from '../../model/apps/queue.js'
import type { HolderDeps } from '../coordination/deps.js'
import type { AttemptDeps, AttemptOutcome, JobAttempt } from './attempt.js'
import { errorText, stackText } from './error-text.js'
import type { WorkOptions } from './types.js'

export type FailureDeps = Pick<AttemptDeps, 'queue' | 'warn'> &
  Pick<HolderDeps, 'caller' | 'random'> &
  Pick<WorkOptions<never>, 'onFailed'>

const deadlineMs = 5_000

export class FailureReporter {
  readonly #deps: FailureDeps
  readonly #pending = new Set<Promise<unknown>>()

  constructor(deps: FailureDeps) {
    this.#deps = deps
  }

  /**
   * @param lateReport Given if the lease was lost before the cluster responded. The job's stored record is then read to learn
   * whether the job is dead.
   */
  ended(attempt: JobAttempt, ending: AttemptOutcome, lateReport?: Promise<unknown>): void {
    if (isFailure(ending)) {
      // `taken[5]` is how many failures the job had left when it was taken, so 1 means that this one is its last.
      // `final` allows no retry.
      const failuresLeft = ending.outcome === 'final' ? 1 : attempt.taken[5]
      this.#track(lateReport?.then(() => this.#failed(attempt, undefined)) ?? this.#failed(attempt, failuresLeft))
    } else if ((ending.keys ?? ending.step) !== undefined && this.#deps.onFailed !== undefined)
      this.#track(this.#checkCommit(attempt))
  }

  async settled(): Promise<void> {
    await Promise.all(this.#pending)
  }

  #track(work: Promise<void>): void {
    const tracked: Promise<unknown> = work.then(() => this.#pending.delete(tracked))
    this.#pending.add(tracked)
  }

  async #failed(attempt: JobAttempt, failuresLeft: number | undefined): Promise<void> {
    const isDead = failuresLeft === undefined ? (await this.#storedError(attempt))?.isDead === true : failuresLeft === 1
    await this.#report(attempt, attempt.error, isDead)
  }

  /** Reports a failure if the cluster rejected the kv changes of `job.commit`, or a step. Only the job's stored record shows that. */
  async #checkCommit(attempt: JobAttempt): Promise<void> {
    const stored = await this.#storedError(attempt)
    if (stored?.reason === 'commit')
      await this.#report(
        attempt,
        new SkeinError('ERR_SKEIN_PRECONDITION', stored.message, { what: 'commit', reason: 'commit-refused' }),
        stored.isDead,
      )
  }

  async #storedError({ taken: [id, , attempt] }: JobAttempt) {
    const { caller, random, queue } = this.#deps
    const job = await caller.call('queues.job', { queue, id }, { requestId: makeId(random), deadlineMs }).catch(() => null) // no leader
    const error = job?.errors.findLast((each) => each.attempt === attempt)
    return error && { ...error, isDead: job?.state === 'dead' && job.attempts === attempt }
  }

  async #report(
    { taken: [id, data, , group], number: attempt, scope }: JobAttempt,
    thrown: unknown,
    isDead: boolean,
  ): Promise<void> {
    const { warn, onFailed } = this.#deps
    const text = errorText(thrown)
    warn(
      isDead ? 'dead' : 'failed',
      id,
      `attempt ${attempt} failed: ${text}${isDead ? '; the job is dead' : ''}`,
      stackText(thrown),
    )
    if (onFailed === undefined) return
    try {
      const error = isError(thrown) ? thrown : new Error(text, { cause: thrown })
      const job = { id, data: unpackData(data) as never, attempt, group: group === '' ? undefined : group, isDead }
      await scope.runInAsyncScope(() => onFailed(error, job))
    } catch (error) {
      warn('onFailed', id, `onFailed threw: ${errorText(error)}`, stackText(error))
    }
  }
}
