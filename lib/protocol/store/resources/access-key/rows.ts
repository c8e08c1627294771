/**
 * The replicated store's tables for access keys, recently revoked keys, and anchors. An anchor is the CA certificate whose digest
 * is part of a key's string, and by which its holder verifies the cluster.
 */

import { bytes, oneOf, string } from '../../../../base/wire/decode.js'
import { type AccessKeyRecord, type KeyAnchor, keyRoles, type RevokedKey } from '../../../../model/tenants/access-key.js'
import { resealRecord, unchanged, unsealRecord, withRaisedVersion } from '../../backup-rule.js'
import { NamedTable } from '../../collections/named-table.js'
import { SortedTable } from '../../collections/sorted-table.js'
import { count, fields, openFields, plain, text } from '../../forms.js'
import { defineResource, kindOfRow } from '../../resource.js'

const holder = { id: text, name: text, role: plain(oneOf(...keyRoles)) }

/**
 * For each kind of row, `code` identifies it on disk, `form` serialises it, and `backup` converts it for a backup and a restore.
 * An anchor's private key (`sealed`) is decrypted for the backup, and encrypted again with the new cluster's key.
 */
export const accessKeys = defineResource({
  kinds: {
    accessKey: kindOfRow({
      code: 26,
      key: string,
      form: openFields<AccessKeyRecord>({
        ...holder,
        fingerprint: text,
        anchor: text,
        createdBy: text,
        createdAtMs: count,
        version: count,
      }),
      backup: { save: unchanged, restore: withRaisedVersion },
    }),
    /** The keys of these rows sort in the order of the revocations. */
    revokedKey: kindOfRow({
      code: 27,
      key: string,
      form: openFields<RevokedKey>({ ...holder, revokedAtMs: count }),
      backup: { save: unchanged, restore: unchanged },
    }),
    keyAnchor: kindOfRow({
      code: 28,
      key: string,
      form: fields<KeyAnchor>({ id: text, certificate: plain(bytes), sealed: plain(bytes), root: text }),
      backup: {
        save: (anchor, saving) => unsealRecord(anchor, saving, 'the anchor of the access keys', 'restore an earlier backup'),
        restore: resealRecord,
      },
    }),
  },
  open() {
    const accessKey = new NamedTable<AccessKeyRecord>(({ name }) => name)
    const keyAnchor = new SortedTable<KeyAnchor>()
    const revoked = new SortedTable<RevokedKey>()
    const revokedById = new Map<string, RevokedKey>()
    return {
      tables: {
        accessKey,
        keyAnchor,
        revokedKey: {
          get: (key) => revoked.get(key),
          put(key, record) {
            revokedById.delete(revoked.get(key)?.id ?? '')
            if (record !== undefined) revokedById.set(record.id, record)
            revoked.put(key, record)
          },
          rows: (kind) => revoked.rows(kind),
        },
      },
      view: {
        accessKey: (id: string) => accessKey.get(id),
        accessKeyByName: (name: string, namespace: string) => accessKey.byName(name, namespace),
        accessKeys: () => accessKey.values(),
        accessKeysIn: (namespace: string) => accessKey.valuesIn(namespace),
        accessKeyCount: () => accessKey.size,
        accessKeyCountIn: (namespace: string) => accessKey.sizeIn(namespace),
        revokedKey: (id: string) => revokedById.get(id),
        revokedKeyCount: () => revoked.size,
        /** Oldest first. */
        revokedKeyRowKeys: (): Iterable<string> => revoked.keys(),
        keyAnchor: (id: string) => keyAnchor.get(id),
        keyAnchors: (): Iterable<KeyAnchor> => keyAnchor.values(),
      },
    }
  },
})
