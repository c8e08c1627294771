/**
 * The manager's RPC handlers for the audit trail, which records who made which call and whether it was refused. `audit.list`
 * returns one page of entries with ids above `after`. A tenant is a caller that is confined to one namespace.
 */

import type { StoredAudit } from '../../../model/tenants/audit.js'
import { namespaceOf } from '../../../model/tenants/namespace.js'
import type { AuditEntry, auditMethods } from '../../../protocol/contract/insight/audit.js'
import { confinedNamespaceOf } from '../../../protocol/contract/principal.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { Handlers } from './handlers.js'
import type { CommandWriter } from './writer.js'

/** Entries in one response: a few hundred KiB. */
const pageEntries = 1_000

export function auditHandlers(view: () => StoreView, { submit }: CommandWriter): Handlers<keyof typeof auditMethods> {
  return {
    'audit.list': async ({ after, sinceMs }, { principal, namespace, isClusterWide }) => {
      const isTenant = confinedNamespaceOf(principal) !== undefined
      const only = isClusterWide ? undefined : namespace
      // A tenant must not see the entries of an earlier namespace that had the same name.
      const fromMs = isTenant ? (view().namespace(namespace)?.createdAtMs ?? 0) : 0
      const items: AuditEntry[] = []
      let newest = after
      for (const entry of view().audit.after(after, only)) {
        if (items.length === pageEntries) return { items, newest, more: true }
        if (entry.atMs >= fromMs && (entry.wallMs ?? entry.atMs) >= sinceMs) items.push(present(entry))
        newest = entry.id
      }
      return { items, newest, more: false }
    },
    'audit.report': async ({ entries }, context) => {
      await submit([{ op: 'audit.add', entries }], context)
      return null
    },
  }
}

function present({ atMs, wallMs = atMs, ...fields }: StoredAudit): AuditEntry {
  const { by, from, action, name, detail, error, count } = fields
  const who = from === '' || by.endsWith(` at ${from}`) ? by : `${by} at ${from}`
  const what = [action, name, fields.namespace && `in ${fields.namespace}`, detail && `(${detail})`].filter(Boolean).join(' ')
  const rejection = error === undefined ? '' : `: refused${count === undefined ? '' : ` ${count} times`} with ${error}`
  const outcome = error === undefined ? 'allowed' : 'refused'
  return { ...fields, at: new Date(wallMs), namespace: namespaceOf(fields), outcome, text: `${who}: ${what}${rejection}` }
}
