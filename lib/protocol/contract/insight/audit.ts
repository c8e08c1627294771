/**
 * The public type and RPC declarations of the audit trail, which records who changed what and which calls were refused. See
 * docs/guides/events.md#the-audit-trail, and `../define.ts` for the fields of a declaration.
 */

import * as v from 'valibot'
import type { AuditFacts } from '../../../model/tenants/audit.js'
import { defineMethod, returns } from '../define.js'
import { count } from '../schemas.js'

/** A change, a rejection, or a call that handed out access or data. */
export interface AuditEntry extends AuditFacts {
  /** Rises with each entry. */
  readonly id: number
  /** When the cluster recorded it. */
  readonly at: Date
  /** The namespace in which the call was made. For a refused call, the one that the caller reaches. */
  readonly namespace: string
  /** `allowed` means that a change was stored, or that a call such as an exec began. */
  readonly outcome: 'allowed' | 'refused'
  /** The entry as one line, without its time. */
  readonly text: string
  /** True if the response came from a manager without quorum. Later entries may be missing. */
  readonly stale?: boolean
}

const text = v.pipe(v.string(), v.maxLength(512))
const entry = v.strictObject({
  by: text,
  from: text,
  action: text,
  name: text,
  detail: text,
  namespace: v.optional(text),
  error: v.optional(text),
  count: v.optional(count),
})

/** @internal */
export const auditMethods = {
  /** A page of the entries with ids above `after`. The next page begins after `newest`. */
  'audit.list': defineMethod({
    params: v.strictObject({ after: count, sinceMs: v.number() }),
    result: returns<{
      readonly items: readonly AuditEntry[]
      readonly newest: number
      readonly more: boolean
      readonly stale?: boolean
    }>(),
    effect: 'read',
    stale: 'marked',
    access: 'operators',
    keyRole: 'admin',
    isList: true,
    outlivesNamespace: true,
  }),
  /** A manager reports the calls that it has refused. */
  'audit.report': defineMethod({
    params: v.strictObject({ entries: v.array(entry) }),
    target: [],
    access: 'managers',
    keyRole: 'none',
    audit: 'refusals',
  }),
}
