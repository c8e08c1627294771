/**
 * Adds entries to the audit trail, the replicated record of who changed what and which calls were refused. Runs on every manager
 * as it applies the Raft log.
 */

import { array, natural, object, optional, type Reader, string } from '../../../../base/wire/decode.js'
import type { AuditFacts } from '../../../../model/tenants/audit.js'
import { displayTime } from '../../display-time.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import { auditKey } from './table.js'

export const auditFields: Reader<AuditFacts> = object({
  by: string,
  from: string,
  action: string,
  name: string,
  detail: string,
  namespace: optional(string),
  error: optional(string),
  count: optional(natural),
})

/** An `isAnonymous` operation makes no event, so its command names no requester. */
export const auditOps = {
  /** For calls that change no table. A change carries its entry in `CommandHead.audit`. */
  'audit.add': operation({ isAnonymous: true, fields: { entries: array(auditFields) } }, (draft, { entries }) => {
    for (const fields of entries) addToAudit(draft, fields)
  }),
}

/**
 * Adds an entry, and evicts one if the trail is full. These writes bypass the draft's undo log, so the command must not be
 * refused afterwards.
 */
export function addToAudit({ tables, atMs, wallMs }: StoreDraft, fields: AuditFacts): void {
  const [id, displaced] = [tables.audit.newest + 1, tables.audit.displaced()]
  if (displaced !== undefined) tables.write({ kind: 'audit', key: displaced, record: undefined })
  // On Node 20, a spread with further keys gives each entry a hidden class of its own, which is larger than the entry.
  const record = Object.assign(
    {},
    fields,
    { by: tables.node(fields.by)?.name ?? fields.by, id, atMs },
    displayTime(tables, { atMs, wallMs }),
  )
  tables.write({ kind: 'audit', key: auditKey(id), record })
}
