/** Rejects unknown options of public functions. */
import { SkeinError } from '../base/errors.js'
import { optionAdvice } from '../base/values/unknown-options.js'
import type { WarningOptions } from './warning.js'

/**
 * Rejects unknown options. A key whose value is undefined counts as absent.
 * @param call the public name of the call, such as `kv.put`
 * @param ignored keys that are accepted but not listed
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, naming the option and the closest known name
 */
export function rejectUnknownOptions(
  call: string,
  input: unknown,
  known: readonly string[],
  ignored: readonly string[] = [],
): void {
  // `names.map(services.get)` passes the array index as the options.
  if (input === undefined || input === null || typeof input === 'number') return
  if (typeof input !== 'object' || Array.isArray(input) || input instanceof AbortSignal)
    throw invalidOption('options', `${call}: expected its options as an object with ${known.join(', ')}`, undefined)
  for (const [option, value] of Object.entries(input)) {
    if (option === 'signal' && value instanceof AbortController)
      throw invalidOption(option, `${call}: signal: expected an AbortSignal; pass the controller's signal`, undefined)
    if (option === 'onWarning') checkWarningListener(value)
    if (value === undefined || known.includes(option) || ignored.includes(option)) continue
    // The options that all calls share are worth suggesting, but the read-only fields of a result are not.
    const advice = optionAdvice(option, known, ignored.includes('signal') ? ignored : [])
    throw invalidOption(option, `${call}: unknown option ${option}; ${advice}`, undefined)
  }
}

/** As `rejectUnknownOptions`, for an option that holds options. A number is a mistake there. */
export function rejectUnknownOptionsIn(option: string, input: unknown, known: readonly string[]): void {
  if (typeof input === 'number') throw invalidOption(option, `${option}: expected an object with ${known.join(', ')}`, undefined)
  rejectUnknownOptions(option, input, known)
}

export function checkWarningListener(listener: unknown): void {
  if (listener !== undefined && listener !== null && typeof listener !== 'function')
    throw invalidOption('onWarning', `onWarning: expected a function, got ${typeof listener}`, undefined)
}

export function invalidOption(option: string, message: string, got: unknown): SkeinError<'ERR_SKEIN_INVALID_OPTION'> {
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option, ...(got !== undefined && { got }) })
}

/** The `onWarning` option, bound to its object. It may be a method of a class, which a spread of the options would drop. */
export function listenerOf(o: WarningOptions | undefined): WarningOptions {
  if (o?.onWarning === undefined) return {}
  return { onWarning: typeof o.onWarning === 'function' ? o.onWarning.bind(o) : o.onWarning }
}
