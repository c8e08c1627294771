import { isError } from '../../base/errors.js'
import { rejectUnknownOptions } from '../../protocol/contract/call-options.js'
import { unexpectedOptionError } from '../coordination/duty-options.js'
import { numberOf } from './input.js'

/** Marks the class and its subclasses. `instanceof` would fail when two copies of skein are loaded. */
const mark = Symbol.for('skein.RetryLaterError')

/**
 * A handler throws this to put its job off, as when an API has responded with 429. That uses no attempt, and is no failure.
 * @example
 * import { createQueue, RetryLaterError } from 'skein/queue'
 *
 * createQueue<string>(cluster, 'pings').work(async ({ data, signal }) => {
 *   const response = await fetch(data, { signal })
 *   if (response.status === 429) throw new RetryLaterError({ delayMs: 30_000 })
 * })
 */
export class RetryLaterError extends Error {
  /** `RetryLaterError`, unless a subclass sets its own name. */
  override name = 'RetryLaterError'
  /** The milliseconds after which the job may run again. */
  readonly delayMs: number

  /**
   * Takes the delay, of at most a year. A negative one means now.
   * @throws ERR_SKEIN_INVALID_OPTION
   */
  constructor(o: { readonly delayMs: number }) {
    const label = 'RetryLaterError'
    if (o?.delayMs === undefined) throw unexpectedOptionError(label, 'delayMs', 'expected a time, as in { delayMs: 30_000 }', o)
    rejectUnknownOptions(label, o, ['delayMs'])
    const delayMs = numberOf(label, 'delayMs', o.delayMs, 0)
    super(`the handler put the job off for ${delayMs} ms`)
    this.delayMs = delayMs
  }

  static {
    Object.defineProperty(RetryLaterError.prototype, mark, { value: true })
  }
}

/** @internal */
export function isRetryLater(error: unknown): error is RetryLaterError {
  return isError(error) && mark in error
}
