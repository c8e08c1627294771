/**
 * A shortcut of `row-codec` for the rows that a busy store has by the ten thousand: keys without a lifetime, and requests that
 * succeeded. The bytes are the same. Both functions return undefined for any other row. Pure.
 */
import { fixedBytes, PlainReader, PlainWriter, plainBytesMax, plainHeadBytesMax, plainTextBytesMax } from '../wire/plain.js'
import { type Row, rowKinds } from './rows.js'

const [one, two, three] = [fixedBytes('\x91'), fixedBytes('\x92'), fixedBytes('\x93')]
const [keyKind, requestKind] = [rowKinds.indexOf('kv'), rowKinds.indexOf('request')]

/** The room that `writePlainRow` needs. */
export const plainRowBytesMax = 2 * plainTextBytesMax + plainBytesMax + 4 * plainHeadBytesMax

/** Returns the offset behind the row. */
export function writePlainRow(bytes: Buffer, start: number, { kind, key, record }: Row): number | undefined {
  const writer = new PlainWriter(bytes, start).put(three)
  if (kind === 'kv' && record !== undefined && record.expiresAtMs === undefined && record.lease === undefined)
    return writer.count(keyKind).text(key).put(three).text(record.key).bytes(record.value).count(record.version).end
  if (kind === 'request' && record?.outcome.ok === true && record.outcome.result === undefined)
    return writer.count(requestKind).count(key).put(two).text(record.id).put(one).count(record.outcome.version).end
  return undefined
}

export function readPlainRow(bytes: Uint8Array, start: number, end: number): Row | undefined {
  const reader = new PlainReader(bytes, start, end)
  const kind = reader.expect(three).count()
  if (kind === keyKind) {
    const key = reader.text()
    const isSameKey = reader.expect(three).text() === key
    const record = { key, value: reader.bytes().slice(), version: reader.count() }
    return reader.isWhole && isSameKey ? { kind: 'kv', key, record } : undefined
  }
  if (kind !== requestKind) return undefined
  const key = reader.count()
  const id = reader.expect(two).text()
  const outcome = { ok: true, version: reader.expect(one).count() } as const
  return reader.isWhole ? { kind: 'request', key, record: { id, outcome } } : undefined
}
