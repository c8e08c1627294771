/** Validates the options of public calls in the caller's process. A misspelt option would otherwise be silently ignored. */
import { nanoid } from 'nanoid'
import { SkeinError } from '../base/errors.js'
import { nearest } from '../model/validate.js'
import { deadlineMsMax, requestIdCharsMax } from './call-limits.js'
import type { CallHead } from './control.js'
import type { Call } from './types.js'

const defaultDeadlineMs = 10_000
/** Every call accepts these options even if it does not use them, because programs share one object between calls. */
export const sharedOptions = ['signal', 'deadlineMs', 'requestId'] as const satisfies readonly (keyof Call)[]

/**
 * Rejects unknown options. A key whose value is undefined counts as absent.
 * @param call the public name of the call, such as `kv.put`
 * @param ignored keys that are accepted but never suggested
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, naming the option and the closest known name
 */
export function refuseUnknown(call: string, given: unknown, known: readonly string[], ignored: readonly string[] = []): void {
  // `names.map(services.get)` passes the array index as the options.
  if (given === undefined || given === null || typeof given === 'number') return
  if (typeof given !== 'object' || Array.isArray(given) || given instanceof AbortSignal)
    throw invalidOption('options', `${call}: expected its options as an object with ${known.join(', ')}`, undefined)
  for (const [option, value] of Object.entries(given)) {
    if (option === 'signal' && value instanceof AbortController)
      throw invalidOption(option, `${call}: signal: expected an AbortSignal; pass the controller's signal`, undefined)
    if (value === undefined || known.includes(option) || ignored.includes(option)) continue
    const near = nearest(option, known)
    const words = `${call}: unknown option ${option}; ${near === undefined ? '' : `did you mean ${near}? `}known options: ${known.join(', ')}`
    throw invalidOption(option, words, undefined)
  }
}

/**
 * Validates a call's options and fills in the defaults.
 * @param own the options this call accepts besides the shared options
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export function headOf(call: string, o: Call | undefined, own: readonly string[] = []): CallHead {
  refuseUnknown(call, o, [...sharedOptions, ...own])
  const deadlineMs = o?.deadlineMs ?? defaultDeadlineMs
  const requestId = o?.requestId ?? nanoid()
  if (!(deadlineMs > 0 && deadlineMs <= deadlineMsMax)) {
    const words = `deadlineMs: expected milliseconds above 0, at most ${deadlineMsMax}, got ${deadlineMs}`
    throw invalidOption('deadlineMs', words, deadlineMs)
  }
  if (!(requestId.length > 0 && requestId.length <= requestIdCharsMax)) {
    const words = `requestId: expected 1 to ${requestIdCharsMax} characters, got ${requestId.length}`
    throw invalidOption('requestId', words, requestId)
  }
  return { requestId, deadlineMs, ...signalOf(o) }
}

export function signalOf(o: Call | undefined): Pick<Call, 'signal'> {
  return o?.signal === undefined ? {} : { signal: o.signal }
}

/** Options for one step of a compound call. Each step needs its own request id. */
export function withoutRequestId(o: Call | undefined): Call {
  return { ...signalOf(o), ...(o?.deadlineMs !== undefined && { deadlineMs: o.deadlineMs }) }
}

export function invalidOption(option: string, words: string, got: unknown): SkeinError<'ERR_SKEIN_INVALID_OPTION'> {
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', words, { option, ...(got !== undefined && { got }) })
}
