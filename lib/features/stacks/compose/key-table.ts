/**
 * Tables of Compose keys. One row says how a key is read, which field of the spec it sets, and thereby at which key the cluster's
 * errors about that field are reported.
 */
import { type FieldReader, type FieldValues, mapOf, omitUndefined } from './readers.js'

interface Row {
  readonly read: FieldReader<unknown>
  /** The field that takes the value as it is. */
  readonly field?: string
  /** In place of `field`, for a value that other code combines with other keys: the paths in the spec that it ends up in. */
  readonly feeds?: readonly string[]
  /** The table of a nested map. Its fields are relative to those of this row. */
  readonly keys?: Table
}
type Table = Readonly<Record<string, Row>>

type FieldRow<Target> = { [Name in keyof Target]-?: { field: Name; read: FieldReader<NonNullable<Target[Name]>> } }[keyof Target]
/** Checks that each `field` exists in `Target`, and that its reader returns the field's type. */
export type KeyTable<Target> = Readonly<Record<string, Row & (FieldRow<Target> | { readonly field?: never })>>

type Readers<Rows extends Table> = { [Key in keyof Rows]: Rows[Key]['read'] }
type Fields<Rows extends Table> = {
  readonly [Key in keyof Rows as Rows[Key]['field'] & string]?: NonNullable<ReturnType<Rows[Key]['read']>>
}

export function readersOf<Rows extends Table>(rows: Rows): Readers<Rows> {
  return Object.fromEntries(Object.entries(rows).map(([key, { read }]) => [key, read])) as Readers<Rows>
}

/** The values of the rows that have a `field`, under that name and in the order of the table. */
export function fieldsFrom<Rows extends Table>(rows: Rows, declared: FieldValues<Readers<Rows>>): Fields<Rows> {
  const entries = Object.entries(rows).flatMap(([key, { field }]) => (field === undefined ? [] : [[field, declared[key]]]))
  return omitUndefined(Object.fromEntries(entries)) as Fields<Rows>
}

/** Part of a row, for a nested map that is read into an object of the spec. */
export function objectOf<Rows extends Table>(keys: Rows) {
  const readKeys = mapOf(readersOf(keys))
  return { keys, read: (...input: Parameters<typeof readKeys>) => fieldsFrom(keys, readKeys(...input)) }
}

/** Part of a row, for a nested map whose values stay under their keys, because other code combines them. */
export function groupOf<Rows extends Table>(keys: Rows) {
  return { keys, read: mapOf(readersOf(keys)) }
}

/**
 * Pairs each path in the spec with the path of its key. Nested keys come before their parent. A nested map that only `feeds` an
 * object shares it with other keys, so it is not blamed for the object as a whole.
 */
export function pathsOf(rows: Table, specPrefix: string, keyPrefix: string): (readonly [string, string])[] {
  return Object.entries(rows).flatMap(([key, { field, feeds = [], keys }]) =>
    (field === undefined ? feeds : [field]).flatMap((name) => [
      ...pathsOf(keys ?? {}, `${specPrefix}${name}.`, `${keyPrefix}${key}.`),
      ...(keys === undefined || field !== undefined ? [[specPrefix + name, keyPrefix + key] as const] : []),
    ]),
  )
}
