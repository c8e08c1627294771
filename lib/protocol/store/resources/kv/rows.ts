/**
 * The replicated tables of the key-value store. Keys of `default` are stored as they are. Keys of other namespaces (tenants) get
 * a namespace prefix and a separate table, because any prefixed key could also be a key of `default`.
 */

import { badMessage, bytes, natural, string } from '../../../../base/wire/decode.js'
import type { KeyValue } from '../../../../model/apps/kv.js'
import { defaultNamespace } from '../../../../model/tenants/namespace.js'
import { type BackupRule, withRaisedVersion } from '../../backup-rule.js'
import { NamespaceCounter, type NamespaceCounts } from '../../collections/namespace-counter.js'
import { SortedTable } from '../../collections/sorted-table.js'
import type { Form } from '../../forms.js'
import { defineResource, kindOfRow } from '../../resource.js'
import { KeyLifetimes } from './lifetimes.js'

/** Serialised by hand for speed, because a snapshot may hold millions of keys. A key without a lifetime has only three fields. */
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

const tenantForm: Form<KeyValue> = {
  pack: (record) => [record.namespace, kvForm.pack(record)],
  unpack: (parts, path) => {
    if (!Array.isArray(parts)) throw badMessage(path, 'an array of fields', parts)
    return { namespace: string(parts[0], path), ...kvForm.unpack(parts[1], path) }
  },
}

/** A key with a lease lasts only as long as its writer's process, so it is not backed up. */
const backup: BackupRule<string, KeyValue> = {
  save: (record) => (record.lease === undefined ? record : undefined),
  restore: withRaisedVersion,
}

/** The key of a row of the kind `tenantKey`. No namespace has a slash in its name. */
function tenantKeyOf(namespace: string, key: string): string {
  return `${namespace}/${key}`
}

/**
 * `code` identifies a kind of row on disk. Watchers see the changes of both kinds as 'kv'. With `isFlat`, only the top level of a
 * record is frozen, because there are very many.
 */
export const keys = defineResource({
  kinds: {
    kv: kindOfRow({ code: 7, key: string, form: kvForm, backup, isWatched: true, isFlat: true }),
    tenantKey: kindOfRow({ code: 25, key: string, form: tenantForm, backup, watchedAs: 'kv', isFlat: true }),
  },
  open() {
    const [own, tenants] = [new SortedTable<KeyValue>(), new SortedTable<KeyValue>()]
    const lifetimes = new KeyLifetimes()
    const [counts, sizes] = [new NamespaceCounter(), new NamespaceCounter()]
    let valueBytes = 0
    const tableOver = <Kind>(table: SortedTable<KeyValue>) => ({
      get: (key: string) => table.get(key),
      put(key: string, record: KeyValue | undefined) {
        const was = table.get(key)
        const namespace = (record ?? was)?.namespace
        sizes.add(namespace, was && record ? record.value.length - was.value.length : keyBytes(record) - keyBytes(was))
        counts.add(namespace, Number(record !== undefined) - Number(was !== undefined))
        valueBytes += (record?.value.length ?? 0) - (was?.value.length ?? 0)
        lifetimes.replace(was, record)
        table.put(key, record)
      },
      rows: (kind: Kind) => table.rows(kind),
    })
    return {
      tables: { kv: tableOver<'kv'>(own), tenantKey: tableOver<'tenantKey'>(tenants) },
      view: {
        key: (key: string, namespace = defaultNamespace) =>
          namespace === defaultNamespace ? own.get(key) : tenants.get(tenantKeyOf(namespace, key)),
        keys: (prefix: string, after?: string, namespace = defaultNamespace): Iterable<KeyValue> =>
          namespace === defaultNamespace
            ? own.valuesWithPrefix(prefix, after)
            : tenants.valuesWithPrefix(tenantKeyOf(namespace, prefix), after && tenantKeyOf(namespace, after)),
        /** The total size of the keys and values of `default`. */
        get keysBytes() {
          return sizes.of(defaultNamespace)
        },
        /** The total size of the values of all namespaces. */
        get keyValueBytes() {
          return valueBytes
        },
        keyUse: { keys: counts as NamespaceCounts, keyBytes: sizes as NamespaceCounts },
        keyLifetimes: lifetimes as Omit<KeyLifetimes, 'replace'>,
      },
    }
  },
})

/** The row that holds a key, or deletes it. */
export function keyRow(
  { key, namespace }: Pick<KeyValue, 'key'> & { readonly namespace?: string | undefined },
  record: KeyValue | undefined,
) {
  return namespace === undefined
    ? ({ kind: 'kv', key, record } as const)
    : ({ kind: 'tenantKey', key: tenantKeyOf(namespace, key), record } as const)
}

function keyBytes(record: KeyValue | undefined): number {
  return record === undefined ? 0 : Buffer.byteLength(record.key) + record.value.byteLength
}
