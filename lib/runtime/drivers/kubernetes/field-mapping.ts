/**
 * Finds the settings of a service spec that cannot be translated to Kubernetes, called gaps. A `FieldMapping` table states for
 * each field whether it has a counterpart. A table that lacks a field does not compile.
 */

import type { FieldNames, NestedObjects, ValueOf } from '../../../model/spec/spec-field.js'

/** A setting that Kubernetes does not get. */
export interface UnmappedSetting {
  /** The key path in the spec, such as `task.container.ulimits`. */
  readonly path: string
  /** What happens instead, and what the user can do. */
  readonly why: string
}

/** Returns the reason why this value has no counterpart, or nothing. */
type FieldCheck<Value> = (value: Value) => string | false | undefined

/** `true`: the field is translated, or needs no translation. A text: why it never is. Objects need a row for each of their fields. */
type Mapping<Value> =
  string | FieldCheck<NonNullable<Value>> | ([NestedObjects<Value>] extends [never] ? true : FieldMapping<NestedObjects<Value>>)

export type FieldMapping<Union> = { readonly [Name in FieldNames<Union>]: Mapping<ValueOf<Union, Name>> }

/** The gaps of the fields that `value` sets. A field that is false or empty counts as not set. */
export function gapsIn(mappings: object, value: unknown, path: string): readonly UnmappedSetting[] {
  if (Array.isArray(value)) return value.flatMap((item, index) => gapsIn(mappings, item, `${path}[${index}]`))
  if (typeof value !== 'object' || value === null) return []
  return Object.entries(mappings).flatMap(([name, mapping]: [string, unknown]) => {
    const input = (value as Record<string, unknown>)[name]
    const at = path === '' ? name : `${path}.${name}`
    if (mapping === true || input === undefined) return []
    if (typeof mapping === 'object' && mapping !== null) return gapsIn(mapping, input, at)
    const isSet = input !== false && input !== null && (typeof input !== 'object' || Object.keys(input).length > 0)
    const why = typeof mapping === 'string' ? isSet && mapping : (mapping as FieldCheck<unknown>)(input)
    return why ? [{ path: at, why }] : []
  })
}

/** The reason for the items that are left out, if there are any. */
export function leftOut(items: readonly string[], reason: string): string | false {
  return items.length > 0 && `${items.join(', ')}: ${reason}`
}
