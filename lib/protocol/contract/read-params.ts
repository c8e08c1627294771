/** Validates a method's parameters against its declaration. */

import * as v from 'valibot'
import { SkeinError } from '../../base/errors.js'
import { optionAdvice } from '../../base/values/unknown-options.js'
import { withoutMarks } from '../../base/wire/known-fields.js'
import { sharedOptions } from './call-options.js'
import { type AnyMethod, type MethodParams, traitsOf } from './control.js'

/**
 * Limit on the entries of all maps and lists in one request. At this size, decoding, validating and comparing each block a
 * manager for up to 100 ms. More environment variables of typical length would not fit in a command anyway.
 */
export const entriesMax = 20_000

/**
 * @param call the public name of the call, if that differs from the RPC method's
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION naming call, path and what was expected; ERR_SKEIN_TOO_LARGE
 */
export function readParams<M extends AnyMethod>(method: M, params: unknown, call: string = method): MethodParams<M> {
  const { params: schema, hidden, uncounted } = traitsOf(method)
  rejectTooMany(call, params, uncounted)
  const known = 'entries' in schema ? (schema.entries as object) : {}
  // A sender ends a field's name with `?` if older releases may ignore it. Strip that mark from known fields, and drop unknown
  // marked ones.
  const result = v.safeParse(schema, withoutMarks(params ?? {}, known))
  if (result.success) return result.output as MethodParams<M>
  const [issue] = result.issues
  const option = v.getDotPath(issue) ?? 'parameters'
  // The value of the `hidden` parameter, such as a password, must not appear in the error.
  const detail = option === hidden ? { option } : { option, got: issue.received }
  const isUnknown = issue.expected === 'never' && issue.path?.length === 1
  const problem = isUnknown ? `unknown option; ${optionAdvice(option, Object.keys(known), sharedOptions)}` : issue.message
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${call}: ${option}: ${problem}`, detail)
}

/** Runs before validation, so that rejecting a huge request is cheap. */
function rejectTooMany(call: string, params: unknown, uncounted: string | undefined): void {
  const size = countEntries(params, 0, uncounted)
  if (size <= entriesMax) return
  const message = `${call}: more than ${entriesMax} entries in one request; keep long lists in a config or a file`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'entries', size, limit: entriesMax })
}

/** Stops counting soon after the limit. Later validation rejects values that are nested too deeply. */
function countEntries(value: unknown, depth: number, uncounted: string | undefined): number {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array || depth > 32) return 0
  const items: readonly unknown[] = Array.isArray(value) ? value : Object.values(value)
  const skipped = uncounted === undefined ? undefined : (value as Record<string, unknown>)[uncounted]
  let count = items.length
  for (const item of items) {
    if (count > entriesMax) break
    if (typeof item === 'object' && item !== skipped) count += countEntries(item, depth + 1, uncounted)
  }
  return count
}
