/** Tables that say, for each field of a type, whether Kubernetes has a counterpart. A field without a row does not compile. */

import type { Names, Objects, ValueOf } from '../../../model/spec/spec-field.js'

/** A setting that Kubernetes does not get. */
export interface Gap {
  /** The key path in the spec, such as `task.container.ulimits`. */
  readonly path: string
  /** What happens instead, and what the user can do. */
  readonly why: string
}

/** Returns the reason why this value has no counterpart, or nothing. */
type Judge<Value> = (value: Value) => string | false | undefined

/** `true`: the field is translated, or needs no translation. A text: why it never is. Objects need a row for each of their fields. */
type Fate<Value> = string | Judge<NonNullable<Value>> | ([Objects<Value>] extends [never] ? true : Fates<Objects<Value>>)

export type Fates<Union> = { readonly [Name in Names<Union>]: Fate<ValueOf<Union, Name>> }

/** The gaps of the fields that `value` sets. A field that is false or empty counts as not set. */
export function gapsIn(fates: object, value: unknown, path: string): readonly Gap[] {
  if (Array.isArray(value)) return value.flatMap((item, index) => gapsIn(fates, item, `${path}[${index}]`))
  if (typeof value !== 'object' || value === null) return []
  return Object.entries(fates).flatMap(([name, fate]: [string, unknown]) => {
    const given = (value as Record<string, unknown>)[name]
    const at = path === '' ? name : `${path}.${name}`
    if (fate === true || given === undefined) return []
    if (typeof fate === 'object' && fate !== null) return gapsIn(fate, given, at)
    const isSet = given !== false && given !== null && (typeof given !== 'object' || Object.keys(given).length > 0)
    const why = typeof fate === 'string' ? isSet && fate : (fate as Judge<unknown>)(given)
    return why ? [{ path: at, why }] : []
  })
}

/** The reason for the items that are left out, if there are any. */
export function leftOut(items: readonly string[], why: string): string | false {
  return items.length > 0 && `${items.join(', ')}: ${why}`
}
