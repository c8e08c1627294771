/**
 * The Raft log operations behind problems, which are skein's built-in alerts. They set the alert webhook, record which active
 * alerts it has received (notices), and store the findings of each node's host check. Every manager applies them. Pure.
 */

import { SkeinError } from '../../../../base/errors.js'
import { array, bytes, number, object, optional, string } from '../../../../base/wire/decode.js'
import { webhookId } from '../../../../model/problem.js'
import { inNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import { hostFindings } from './rows.js'

const notice = object({ id: string, kind: string, severity: string, title: string, sinceMs: number, namespace: optional(string) })

/** With `isAnonymous`, the log entry does not name the requester. */
export const problemOps = {
  /**
   * `sealed` is the encrypted URL and secret, and `receiver` is an id that changes with the URL. A new receiver starts without
   * notices, so it is sent all active alerts.
   */
  'webhook.set': operation({ fields: { receiver: string, sealed: bytes } }, (draft, { receiver, sealed }) => {
    if (draft.tables.webhook()?.receiver !== receiver) forgetNotices(draft)
    draft.write({ kind: 'webhook', key: webhookId, record: { id: webhookId, receiver, sealed, updatedAtMs: draft.atMs } })
  }),
  'webhook.remove': operation({ fields: {} }, (draft) => {
    if (draft.tables.webhook() === undefined) throw noWebhook()
    forgetNotices(draft)
    draft.write({ kind: 'webhook', key: webhookId, record: undefined })
  }),
  /**
   * Records a delivery of new alerts (`began`) and resolved ones (`ended`). It is skipped if the receiver has been replaced
   * since.
   */
  'webhook.delivered': operation(
    { isAnonymous: true, fields: { receiver: string, began: array(notice), ended: array(string) } },
    (draft, { receiver, began, ended }) => {
      if (draft.tables.webhook()?.receiver !== receiver) return
      for (const { namespace, ...fields } of began)
        draft.write({ kind: 'notice', key: fields.id, record: { ...fields, ...inNamespace(namespace) } })
      for (const id of ended) draft.write({ kind: 'notice', key: id, record: undefined })
    },
  ),
  'host.checked': operation({ isAnonymous: true, fields: { node: string, findings: hostFindings } }, (draft, op) => {
    const { tables, atMs } = draft
    const record = {
      node: op.node,
      findings: op.findings,
      sinceMs: tables.hostCheck(op.node)?.sinceMs ?? atMs,
      checkedAtMs: atMs,
    }
    draft.write({ kind: 'hostCheck', key: op.node, record: op.findings.length === 0 ? undefined : record })
  }),
}

export function noWebhook(): SkeinError {
  const message = "no webhook is set; the cluster's admin can set one with skein webhook set URL"
  return new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'webhook', ref: webhookId })
}

function forgetNotices(draft: StoreDraft): void {
  for (const { id } of draft.tables.notices()) draft.write({ kind: 'notice', key: id, record: undefined })
}
