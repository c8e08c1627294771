/**
 * Declares the audit trail in the replicated store: how an entry (who made which call, and from where) is serialised and backed
 * up.
 */

import { number, string } from '../../../../base/wire/decode.js'
import type { StoredAudit } from '../../../../model/tenants/audit.js'
import { unchanged } from '../../backup-rule.js'
import { count, openFields, plain, text } from '../../forms.js'
import { defineResource, kindOfRow } from '../../resource.js'
import { AuditTable } from './table.js'

const auditForm = openFields<StoredAudit>({
  id: count,
  atMs: plain(number),
  by: text,
  from: text,
  action: text,
  name: text,
  detail: text,
})

/**
 * `code` identifies the kind of row on disk. With `isFlat`, only the top level of a record is frozen, because there are very
 * many.
 */
export const auditTrail = defineResource({
  kinds: {
    audit: kindOfRow({ code: 22, key: string, form: auditForm, backup: { save: unchanged, restore: unchanged }, isFlat: true }),
  },
  open() {
    const audit = new AuditTable()
    return { tables: { audit }, view: { audit: audit as Pick<AuditTable, 'newest' | 'after' | 'displaced'> } }
  },
})
