/** The key-value table. */

import type { KeyValue } from '../../../model/kv.js'
import { badMessage, bytes, natural, string } from '../../../wire/decode.js'
import { withRaisedVersion } from '../../backup-rule.js'
import type { Form } from '../../forms.js'
import { kindOfRow, noun } from '../../noun.js'
import { SortedTable } from '../../sorted-table.js'
import { KeyLifetimes } from './lifetimes.js'

/** Written out, because a snapshot may hold millions of keys. A key without a lifetime has only three fields. */
const kvForm: Form<KeyValue> = {
  pack: ({ key, value, version, expiresAtMs, lease }) =>
    expiresAtMs === undefined && lease === undefined
      ? [key, value, version]
      : [key, value, version, expiresAtMs ?? null, lease ?? null],
  unpack: (parts, path) => {
    if (!Array.isArray(parts)) throw badMessage(path, 'an array of fields', parts)
    const record = { key: string(parts[0], path), value: bytes(parts[1], path), version: natural(parts[2], path) }
    if (parts.length === 3) return record
    return {
      ...record,
      ...(parts[3] !== null && { expiresAtMs: natural(parts[3], path) }),
      ...(parts[4] !== null && { lease: string(parts[4], path) }),
    }
  },
}

export const keys = noun({
  kinds: {
    kv: kindOfRow({
      code: 7,
      key: string,
      form: kvForm,
      backup: { save: (record) => (record.lease === undefined ? record : undefined), restore: withRaisedVersion },
      isWatched: true,
      isFlat: true,
    }),
  },
  open() {
    const table = new SortedTable<KeyValue>()
    const lifetimes = new KeyLifetimes()
    let sizeBytes = 0
    return {
      tables: {
        kv: {
          get: (key) => table.get(key),
          put(key, record) {
            const was = table.get(key)
            sizeBytes += was && record ? record.value.length - was.value.length : keyBytes(record) - keyBytes(was)
            lifetimes.replace(was, record)
            table.put(key, record)
          },
          rows: (kind) => table.rows(kind),
        },
      },
      view: {
        key: (key: string) => table.get(key),
        keys: (prefix: string, after?: string): Iterable<KeyValue> => table.valuesWithPrefix(prefix, after),
        /** The total size of all keys and values. */
        get keysBytes() {
          return sizeBytes
        },
        keyLifetimes: lifetimes as Omit<KeyLifetimes, 'replace'>,
      },
    }
  },
})

function keyBytes(record: KeyValue | undefined): number {
  return record === undefined ? 0 : Buffer.byteLength(record.key) + record.value.byteLength
}
