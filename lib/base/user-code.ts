/**
 * Calls the app's code. Types do not bind JavaScript, so any callback may throw, reject, hang or return anything.
 * A `name` is what the user calls the callback, such as `tasks.exec: onStart`.
 */
import type { Clock } from './clock.js'
import { isError, messageOf, SkeinError } from './errors.js'
import { LineLimit } from './line-limit.js'

/** A callback that has not settled after this time is reported. */
const slowMs = 10_000

/** By name. A callback that runs for every frame or line must not flood stderr. */
const warningLimits = new Map<string, LineLimit>()

/**
 * Calls a listener and does not wait for it. A rejection becomes a process warning.
 * @throws what the listener throws, because programs may cancel a call that way
 */
export function notify<Args extends unknown[]>(
  name: string,
  listener: ((...args: Args) => unknown) | undefined,
  ...args: Args
): void {
  const returned = listener?.(...args)
  if (isThenable(returned)) dismissPromise(returned, (error) => warnOfFailure(name, error))
}

/** As `notify`, where there is no call to cancel: a throw becomes a warning too. */
export function notifySafely<Args extends unknown[]>(
  name: string,
  listener: ((...args: Args) => unknown) | undefined,
  ...args: Args
): void {
  try {
    notify(name, listener, ...args)
  } catch (error) {
    warnOfFailure(name, error)
  }
}

/**
 * Calls a function that may be async or plain, and resolves with its result. A throw becomes a rejection.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION for a generator function, whose body would never run
 */
export async function invoke<T>(name: string, call: () => T | PromiseLike<T>): Promise<T> {
  const returned = call()
  if (!isGenerator(returned)) return await returned
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${name} is a generator, so its body never runs; remove the *`, {
    option: name,
  })
}

/** Waits for a callback's result, and passes a message to `warn` if that takes long. */
export async function warnIfSlow<T>(
  name: string,
  result: Promise<T>,
  clock: Pick<Clock, 'after'>,
  warn: (message: string) => void,
): Promise<T> {
  const cancel = clock.after(slowMs, () => warn(`${name} has not finished after ${slowMs / 1_000} s`))
  try {
    return await result
  } finally {
    cancel()
  }
}

/** True for a promise. Also handles its rejection, which would otherwise end the process. */
export function dismissPromise(value: unknown, onRejected: (error: unknown) => void = () => {}): boolean {
  if (!isThenable(value)) return false
  Promise.resolve(value).catch(onRejected)
  return true
}

export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as Partial<PromiseLike<unknown>> | null | undefined)?.then === 'function'
}

export function warnOfFailure(name: string, error: unknown): void {
  const limit = warningLimits.get(name) ?? new LineLimit()
  warningLimits.set(name, limit)
  const line = limit.pass(`${name} threw: ${messageOf(error)}`, performance.now())
  if (line !== undefined) warnProcess(line, error)
}

/** Writes to stderr, where a developer would look for an uncaught exception. */
export function warnProcess(words: string, error?: unknown): void {
  process.emitWarning(words, { type: 'SkeinWarning', ...(isError(error) && { detail: error.stack ?? '' }) })
}

function isGenerator(value: unknown): boolean {
  const tag = (value as { readonly [Symbol.toStringTag]?: unknown } | null | undefined)?.[Symbol.toStringTag]
  return tag === 'Generator' || tag === 'AsyncGenerator'
}
