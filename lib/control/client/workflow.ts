/**
 * The context of one multi-step client call, such as a deploy. Its steps share one abort signal, one deadline and one progress
 * listener.
 */

import { abortable } from '../../base/async/abort.js'
import { type Clock, timerMaxMs } from '../../base/clock.js'
import { copyInput } from '../../base/copy.js'
import { abortedError, messageOf, SkeinError } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { settlesWithin } from '../../base/pause.js'
import { dismissPromise } from '../../base/user-code.js'
import { passWarnings } from '../../model/call-warnings.js'
import { listenerOf } from '../../model/options.js'
import { type Call, deadlineMsMax } from '../../protocol/contract/call.js'
import { invalidOption, rejectUnknownOptions, sharedOptions, signalOf } from '../../protocol/contract/call-options.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { LongCall, Remark, WaitEvent } from '../../protocol/contract/waiting.js'
import { type ClientCalls, type ClientDeps, checkLongDeadline } from './calls.js'

export class Workflow<in Event = never> {
  readonly cluster: Cluster
  /** For RPC methods that the public API does not expose. */
  readonly calls: ClientCalls
  readonly clock: Clock
  readonly name: string
  readonly #logger: Logger
  readonly #options: LongCall<Event | WaitEvent>
  readonly #startMs: number
  /**
   * Warnings already emitted, by text, so that none is repeated. A call may find the same problem twice, for example when it
   * compares its files again.
   */
  readonly #warnings = new Map<string, Remark>()

  /**
   * @param name The call's public name.
   * @param own The call's options besides those of `LongCall`.
   * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
   */
  constructor(deps: ClientDeps, name: string, o: LongCall<Event | WaitEvent> | undefined, own: readonly string[] = []) {
    rejectUnknownOptions(name, o, [...own, 'onProgress', ...sharedOptions])
    const { deadlineMs, onProgress } = o ?? {}
    checkLongDeadline(name, deadlineMs)
    if (onProgress !== undefined && typeof onProgress !== 'function')
      throw invalidOption('onProgress', `${name}: onProgress: expected a function`, undefined)
    this.cluster = deps.cluster
    this.calls = deps
    this.clock = deps.clock
    this.name = name
    this.#logger = deps.logger
    this.#options = o ?? {}
    this.#startMs = deps.clock.now()
  }

  /** A workflow without the signal, the deadline and the listener, for work that must follow an abort or a timeout. */
  forCleanup(): Workflow {
    return new Workflow({ ...this.calls, cluster: this.cluster, logger: this.#logger }, this.name, undefined)
  }

  /** Milliseconds left of the deadline, at least 1; undefined when there is none. */
  get remainingMs(): number | undefined {
    const { deadlineMs } = this.#options
    return deadlineMs === undefined ? undefined : Math.max(1, deadlineMs - Math.round(this.clock.now() - this.#startMs))
  }

  /** The options for one step. */
  get call(): Call {
    const { remainingMs } = this
    return {
      ...signalOf(this.#options),
      ...listenerOf(this.#options),
      ...(remainingMs !== undefined && { deadlineMs: Math.min(remainingMs, deadlineMsMax) }),
    }
  }

  /** @throws {SkeinError} ERR_SKEIN_ABORTED */
  throwIfAborted(): void {
    const { signal } = this.#options
    if (signal?.aborted) throw abortedError(this.name, `${this.name} was aborted by its caller`, signal.reason)
  }

  /**
   * Call this before the first write. Otherwise a call that is out of time would still make its changes.
   * @throws {SkeinError} ERR_SKEIN_ABORTED, ERR_SKEIN_TIMEOUT
   */
  throwIfOver(): void {
    this.throwIfAborted()
    const { deadlineMs = Number.POSITIVE_INFINITY } = this.#options
    if (this.clock.now() - this.#startMs >= deadlineMs) throw this.#timedOut(deadlineMs)
  }

  /** Waits for the caller's own code before the first write, but not past the signal or the deadline. Throws as `throwIfOver`. */
  async within<T>(result: T | Promise<T>): Promise<T> {
    const { signal, deadlineMs } = this.#options
    const work = signal === undefined ? Promise.resolve(result) : abortable(Promise.resolve(result), signal, this.name)
    if (deadlineMs !== undefined && !(await settlesWithin(work, this.clock, Math.min(this.remainingMs ?? 0, timerMaxMs))))
      throw this.#timedOut(deadlineMs)
    return await work
  }

  #timedOut(timeoutMs: number): SkeinError {
    const message = `${this.name}: the time ran out before the first write; nothing was changed`
    return new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: this.name, timeoutMs })
  }

  /**
   * Passes an event to `onProgress` without awaiting it. The listener's errors are only logged, so that they cannot leave a
   * change half done.
   */
  emit(event: Event | WaitEvent): void {
    if (isWarning(event)) {
      if (this.#warnings.has(event.text)) return
      this.#warnings.set(event.text, event)
      passWarnings(this.#options, event.about, { warning: [event.text, ...(event.details ?? [])].join('\n') })
    }
    const report = (error: unknown): void => this.#logger.warn({}, `${this.name}: onProgress threw: ${messageOf(error)}`)
    try {
      dismissPromise(this.#options.onProgress?.(copyInput(event)), report)
    } catch (error) {
      report(error)
    }
  }

  note(about: Remark['about'], text: string): void {
    this.emit({ type: 'note', about, text })
  }

  warn(about: Remark['about'], text: string): void {
    this.emit({ type: 'warning', about, text })
  }

  /** The warnings that were emitted so far. */
  get warnings(): readonly Remark[] {
    return [...this.#warnings.values()]
  }
}

function isWarning(event: unknown): event is Remark {
  return (event as Partial<Remark>).type === 'warning'
}

/**
 * Rejects flags that are not booleans. The string "false" is truthy, and could turn on a destructive option such as `prune`.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export function rejectNonBooleans(call: string, flags: Readonly<Record<string, unknown>>): void {
  for (const [option, value] of Object.entries(flags))
    if (value !== undefined && typeof value !== 'boolean')
      throw invalidOption(option, `${call}: ${option}: expected true or false, got ${typeof value}`, value)
}
