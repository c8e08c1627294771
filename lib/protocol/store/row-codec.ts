/**
 * Converts the rows of the replicated store to and from plain data, as `[code, key, record]`. The code identifies the kind of
 * row, and that kind's `form` packs the record as an array of its fields, which is compact and canonical. A decoded record has
 * the same keys in the same order as a record from apply, so a restored replica stays byte-equal with the others.
 */

import { badMessage, integer } from '../../base/wire/decode.js'
import { kindsInOrder, rowKinds, type StoreRow } from './rows.js'

/** The row as plain data, for the codec of `wire`. */
export function packRow({ kind, key, record }: StoreRow): unknown {
  const { code, form } = rowKinds[kind]
  return [code, key, form.pack(record)]
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE with the path of what is wrong */
export function unpackRow(value: unknown, path: string): StoreRow {
  if (!Array.isArray(value) || value.length !== 3) throw badMessage(path, 'a row of three parts', value)
  const parts: readonly unknown[] = value
  const declared = kindsInOrder[integer(parts[0], `${path}[0]`)]
  if (declared === undefined) throw badMessage(`${path}[0]`, `a kind of row below ${kindsInOrder.length}`, parts[0])
  const { kind, form } = declared
  const key = declared.key(parts[1], `${path}[1]`)
  return { kind, key, record: form.unpack(parts[2], `${path}.${kind}.${key}`) } as StoreRow
}
