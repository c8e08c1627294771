/**
 * Helpers for calling the app's callbacks safely. Types are not enforced at run time, so any callback may throw, reject, hang or
 * return anything. Each `name` parameter identifies the callback in messages, such as `tasks.exec: onStart`.
 */
import { type Clock, timerMaxMs } from './clock.js'
import { isError, messageOf, SkeinError } from './errors.js'
import { LineLimit } from './text/line-limit.js'

/** A callback that has not settled after this time is reported. */
const slowMs = 10_000

const generatorTags: ReadonlySet<unknown> = new Set([
  'Generator',
  'AsyncGenerator',
  'GeneratorFunction',
  'AsyncGeneratorFunction',
])

/** A rate limit for each callback name. A callback that runs for every frame or line must not flood stderr. */
const warningLimits = new Map<string, LineLimit>()

/**
 * Calls a listener and does not wait for it. A rejection becomes a process warning.
 * @throws what the listener throws, because programs may cancel a call that way
 */
export function notifyListener<Args extends unknown[]>(
  name: string,
  listener: ((...args: Args) => unknown) | undefined,
  ...args: Args
): void {
  const returned = listener?.(...args)
  if (isThenable(returned)) dismissPromise(returned, (error) => warnOfFailure(name, error))
}

/** As `notifyListener`, where there is no call to cancel: a throw becomes a warning too. */
export function notifySafely<Args extends unknown[]>(
  name: string,
  listener: ((...args: Args) => unknown) | undefined,
  ...args: Args
): void {
  try {
    notifyListener(name, listener, ...args)
  } catch (error) {
    warnOfFailure(name, error)
  }
}

/** Calls a synchronous function whose result is optional. A throw or a promise gives a warning, and undefined. */
export function tryCallback<T>(name: string, callback: () => T): T | undefined {
  try {
    const result = callback()
    if (!dismissPromise(result, (error) => warnOfFailure(name, error))) return result
    warnAbout(name, 'returned a promise; make it synchronous')
  } catch (error) {
    warnOfFailure(name, error)
  }
  return undefined
}

/**
 * Calls a function that may be async or plain, and resolves with its result. A throw becomes a rejection.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION for a generator function, whose body would never run
 */
export async function invokeCallback<T>(name: string, call: () => T | PromiseLike<T>): Promise<T> {
  return await rejectGenerator(name, call())
}

/** Checks a function or its result. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function rejectGenerator<T>(name: string, value: T): T {
  if (!generatorTags.has(tagOf(value))) return value
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${name} is a generator, so its body never runs; remove the *`, {
    option: name,
  })
}

/**
 * Rejects `async` functions among `methods`, whose results are needed synchronously.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export function rejectAsync<T>(name: string, owner: T, methods: readonly (keyof NonNullable<T> & string)[]): void {
  const method = methods.find((each) => tagOf(owner?.[each]) === 'AsyncFunction')
  if (method !== undefined)
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${name}.${method} is async; make it synchronous`, {
      option: `${name}.${method}`,
    })
}

/** Waits for a callback's result, and passes a message to `warn` if that takes long. */
export async function warnIfSlow<T>(
  name: string,
  result: Promise<T>,
  clock: Pick<Clock, 'after'>,
  warn: (message: string) => void,
  expectedMs = 0,
): Promise<T> {
  const afterMs = Math.min(expectedMs + slowMs, timerMaxMs)
  const cancel = clock.after(afterMs, () => warn(`${name} has not finished after ${Math.round(afterMs / 1_000)} s`))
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

/** Describes a wrong result without showing it, because it may hold secrets. */
export function kindOf(value: unknown): string {
  if (isThenable(value)) return 'a promise'
  return value === null ? 'null' : typeof value
}

export function warnOfFailure(name: string, error: unknown): void {
  warnAbout(name, `threw: ${messageOf(error)}`, error)
}

/** A process warning for a mistake that may repeat often. */
export function warnAbout(name: string, mistake: string, error?: unknown): void {
  const limit = warningLimits.get(name) ?? new LineLimit()
  warningLimits.set(name, limit)
  const line = limit.pass(`${name} ${mistake}`, performance.now())
  if (line !== undefined) warnProcess(line, error)
}

/** Writes to stderr, where a developer would look for an uncaught exception. */
export function warnProcess(message: string, error?: unknown): void {
  // `skein/raft/core` also runs in browsers.
  if (globalThis.process?.emitWarning === undefined) console.warn(message)
  else process.emitWarning(message, { type: 'SkeinWarning', ...(isError(error) && { detail: error.stack ?? '' }) })
}

/** Unlike `util.types`, the tag also identifies a bound function. */
function tagOf(value: unknown): unknown {
  return (value as { readonly [Symbol.toStringTag]?: unknown } | null | undefined)?.[Symbol.toStringTag]
}
