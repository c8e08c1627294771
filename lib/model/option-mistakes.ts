/** Rejects options that the types forbid or allow by accident, and with which a call would do something other than was meant. */

import { inspect } from 'node:util'
import { invalidOption } from './options.js'

/**
 * Rejects a number in place of the options.
 * @param option The option that the number most likely stands for.
 * @param extra The arguments after the options. `keys.map(kv.delete)` passes an index and the array, which is no mistake.
 */
export function rejectBareNumber(call: string, o: unknown, option: string, extra: readonly unknown[] = []): void {
  if (typeof o !== 'number' || Array.isArray(extra[0])) return
  throw invalidOption('options', `${call}: expected its options as an object, got ${o}; did you mean { ${option}: ${o} }?`, o)
}

/** Rejects a truthy value other than `true`. A falsy value already has the effect of `false`. */
export function rejectTruthy(call: string, option: string, value: unknown): void {
  if (!value || value === true) return
  const got = inspect(value, { maxStringLength: 60, maxArrayLength: 3, depth: 0 })
  throw invalidOption(option, `${call}: ${option}: expected true or false, got ${got}`, undefined)
}

/** Rejects a condition that is present but undefined, as in `{ ifVersion: entry?.version }`. */
export function rejectUndefinedCondition(call: string, o: unknown, option: string, cure: string): void {
  if (typeof o !== 'object' || o === null || !(option in o) || Reflect.get(o, option) !== undefined) return
  throw invalidOption(option, `${call}: ${option} is undefined; ${cure}. For no condition, leave the option out`, undefined)
}
