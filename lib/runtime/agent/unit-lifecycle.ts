/**
 * Starts and stops a unit, which is a driver's handle for one task. A custom driver may be slow, fail halfway or hang, so its
 * calls get timeouts and warnings, and whatever was started is stopped. A unit with `isSelfSupervised`, such as a Docker
 * container's, gets no timeout for `start` and `remove`.
 */
import { constants } from 'node:os'
import { abortable } from '../../base/async/abort.js'
import type { Clock } from '../../base/clock.js'
import { messageOf, SkeinError } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { settlesWithin } from '../../base/pause.js'
import { invokeCallback, kindOf, warnIfSlow } from '../../base/user-code.js'
import { parseTaskText } from '../../model/legacy-text/tasks.js'
import type { TaskReason } from '../../model/reasons/task.js'
import type { AssignedTask } from '../../protocol/contract/peers/session.js'
import type { Unit, UnitEnd } from '../drivers/driver.js'
import type { TaskEnd } from './task-states.js'
import { responseWithin } from './waits.js'

/** Longer state messages are truncated. */
export const messageMaxChars = 1_000
/** Where the agent cannot wait for ever, it gives up on a unit this long after its grace period. */
export const stopExtraMs = 5_000
/** A slow clean-up hides the cause of a failed start for at most this long. */
const reportCauseMs = 200

const unitParts = ['start', 'wait', 'stop'] as const satisfies readonly (keyof Unit)[]

interface LifecycleOptions {
  readonly task: AssignedTask
  readonly clock: Clock
  readonly logger: Logger
}

export class UnitLifecycle {
  readonly unit: Unit
  readonly #options: LifecycleOptions
  /** Aborts when the agent no longer waits for the driver. Node creates the signal at its first use, which is expensive. */
  readonly #overdue: AbortController
  /** Set while `start` is pending, and no stop is scheduled for its end. Never rejects. */
  #starting: Promise<void> | undefined
  #isStartUnfinished = false
  #hasCleanUpFailed = false
  #isRemoved = false

  constructor(unit: Unit, options: LifecycleOptions, overdue: AbortController) {
    this.unit = unit
    this.#options = options
    this.#overdue = overdue
  }

  /**
   * Rejects as soon as the caller aborts `cancel`, and the caller then stops the unit. Any other failure aborts `cancel` too, and
   * stops the unit before it is thrown.
   */
  async start(cancel: AbortController, onDelay: (reason: string) => void): Promise<void> {
    const { signal } = cancel
    if (this.unit.isSelfSupervised) return await abortable(this.unit.start(signal, onDelay), signal, 'start')
    const { clock } = this.#options
    // A driver that explains its delay through `onDelay` causes no warning.
    let isExplained = false
    const started = invokeCallback('unit.start', () =>
      this.unit.start(signal, (reason) => {
        isExplained = true
        onDelay(reason)
      }),
    )
    const settled = (): void => {
      this.#starting = undefined
    }
    this.#starting = started.then(settled, settled)
    this.#isStartUnfinished = true
    try {
      await warnIfSlow('unit.start', abortable(started, signal, 'start'), clock, (message) => {
        if (isExplained) return
        this.#warn(message)
        onDelay(message)
      })
      this.#isStartUnfinished = false
    } catch (error) {
      if (signal.aborted) throw error
      cancel.abort(error)
      this.#warn('unit.start failed', signal.reason)
      const cause = `unit.start failed, and unit.stop has not finished: ${messageOf(signal.reason)}`
      await this.cleanUp().finally(clock.after(reportCauseMs, () => onDelay(cause)))
      throw signal.reason
    }
  }

  /** Gives a pending `start` time to settle, so that `stop` finds what it has launched. Undefined if none is pending. */
  awaitStart(withinMs: number, hurry: AbortSignal): Promise<unknown> | undefined {
    return (
      this.#starting &&
      settlesWithin(
        abortable(this.#starting, AbortSignal.any([hurry, this.#overdue.signal]), 'start'),
        this.#options.clock,
        withinMs,
      )
    )
  }

  /** Checks a result of `wait`. Without an exit code the program may still run, so the unit is stopped. */
  async ended(result: UnitEnd): Promise<TaskEnd> {
    if (exitCodeOf(result) === undefined) await this.cleanUp()
    const [end, workingDir] = [endOf(result), this.unit.workingDir]
    if (end.code === 0 || typeof workingDir !== 'string') return end
    return { ...end, reason: { ...(end.reason ?? { code: 'exited', exitCode: end.code }), workingDir } }
  }

  /** @throws what `unit.stop` throws, or ERR_SKEIN_ABORTED once the agent no longer waits */
  async stop(): Promise<TaskEnd> {
    const { clock, task } = this.#options
    const awaitWithWarning = <T>(name: string, call: Promise<T>): Promise<T> =>
      warnIfSlow(
        name,
        abortable(call, this.#overdue.signal, 'stop'),
        clock,
        (message) => this.#warn(message),
        task.spec.stopGraceMs,
      )
    await awaitWithWarning('unit.stop', this.#callStop())
    const end = endOfUnit(this.unit)
    try {
      // The `wait` of a unit that has never run may never resolve.
      return endOf(await (this.#isStartUnfinished ? this.#bounded('unit.wait', end) : awaitWithWarning('unit.wait', end)))
    } catch (error) {
      if (this.#overdue.signal.aborted) throw error
      return { code: 1, reason: driverReason(error) }
    }
  }

  async remove(): Promise<void> {
    if (this.#hasCleanUpFailed) await this.cleanUp()
    this.#isRemoved = true
    const removed = invokeCallback('unit.remove', () => this.unit.remove())
    await (this.unit.isSelfSupervised ? removed : this.#bounded('unit.remove', removed))
  }

  #callStop(): Promise<void> {
    if (this.#starting !== undefined) void this.#stopAgainAfter(this.#starting)
    this.#starting = undefined
    return invokeCallback('unit.stop', () => this.unit.stop(this.#options.task.spec.stopGraceMs))
  }

  async #stopAgainAfter(starting: Promise<void>): Promise<void> {
    this.#warn('unit.start ignores its signal; the unit is stopped now, and again when its start has finished')
    await starting
    await this.cleanUp()
    if (this.#isRemoved) await this.remove().catch((error: unknown) => this.#warn('unit.remove failed', error))
  }

  /** Stops a unit that may have no program. Its `stop` may then fail every time, which must not block the task. Never rejects. */
  async cleanUp(): Promise<void> {
    try {
      await this.#bounded('unit.stop', this.#callStop())
      this.#hasCleanUpFailed = false
    } catch (error) {
      this.#hasCleanUpFailed = true
      if (!this.#overdue.signal.aborted) this.#warn('unit.stop failed, so the task may still run', error)
    }
  }

  #bounded<T>(name: string, call: Promise<T>): Promise<T> {
    const { clock, task } = this.#options
    return responseWithin(clock, task.spec.stopGraceMs + stopExtraMs, call, this.#overdue.signal, name)
  }

  #warn(message: string, error?: unknown): void {
    const { logger, task } = this.#options
    logger.warn(
      { task: task.id, ...(error !== undefined && { why: messageOf(error) }) },
      `driver ${task.spec.driver}: ${message}`,
    )
  }
}

/** Calls `wait`, and names it in its error. */
export function endOfUnit(unit: Unit): Promise<UnitEnd> {
  return invokeCallback('unit.wait', () => unit.wait()).catch((cause: unknown) => {
    throw new Error(`unit.wait threw: ${messageOf(cause)}`, { cause })
  })
}

/** A missing exit code counts as a failure. */
function endOf(end: UnitEnd): TaskEnd {
  const code = exitCodeOf(end)
  const signal = code === undefined ? signalOf(end) : undefined
  const reason = end?.why ?? (signal ? `killed by ${signal}` : code === undefined ? withoutCode(end) : undefined)
  return {
    code: code ?? (signal ? 128 + constants.signals[signal] : 1),
    ...(reason !== undefined && { reason: driverReason(reason) }),
    ...(end?.isInterrupted && { isInterrupted: true }),
  }
}

/** After a signal, Node reports a child's end as `{ code: null, signal }`, which a driver may pass on. */
function signalOf(end: object | undefined): NodeJS.Signals | undefined {
  const { signal }: { readonly signal?: unknown } = end ?? {}
  return typeof signal === 'string' && Object.hasOwn(constants.signals, signal) ? (signal as NodeJS.Signals) : undefined
}

function withoutCode(end: UnitEnd | undefined): string {
  const problem =
    typeof end === 'object' && end !== null
      ? `code is ${kindOf(end.code)}; expected a whole number, which after a signal is 128 plus the signal's number`
      : `expected { code }, got ${kindOf(end)}`
  return `unit.wait gave no exit code: ${problem}`
}

function exitCodeOf(end: UnitEnd | number | undefined): number | undefined {
  const code = typeof end === 'number' ? end : end?.code
  return Number.isSafeInteger(code) ? code : undefined
}

/** Validates a unit, because drivers may be untyped third-party code. @throws {SkeinError} ERR_SKEIN_TASK_REJECTED */
export function checkUnit(unit: Unit, { id, spec: { driver } }: AssignedTask): Unit {
  const has = (name: keyof Unit): boolean => typeof (unit as Partial<Unit> | undefined)?.[name] === 'function'
  if (unitParts.every(has)) return unit
  const missing = unitParts.filter((name) => !has(name)).join(', ')
  const message = `driver ${driver}: what prepare() resolved with is no unit: it has no ${missing}`
  throw new SkeinError('ERR_SKEIN_TASK_REJECTED', message, { task: id })
}

/** Converts a driver's message, which may have any length, into a structured reason. */
export function driverReason(reason: unknown): TaskReason {
  return parseTaskText(messageOf(reason).slice(0, messageMaxChars))
}
