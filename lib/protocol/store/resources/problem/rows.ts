/**
 * Defines the store's tables for problems, which are skein's built-in alerts: the alert webhook, the active alerts that it has
 * received (notices), and the findings of each node's host check.
 */

import { array, bytes, number, object, string } from '../../../../base/wire/decode.js'
import { type HostCheckRecord, type SentAlert, type WebhookRecord, webhookId } from '../../../../model/problem.js'
import { resealRecord, unsealRecord } from '../../backup-rule.js'
import { SortedTable } from '../../collections/sorted-table.js'
import { fields, openFields, plain, text } from '../../forms.js'
import { defineResource, kindOfRow } from '../../resource.js'

export const hostFindings = array(object({ check: string, text: string, remedy: string }))

/** `code` identifies a kind of row on disk, and `form` is its codec. Rows with `backup: 'dropped'` are left out of backups. */
export const problems = defineResource({
  kinds: {
    // `receiver` is an id that changes with the URL. `sealed` is the encrypted URL and secret; a backup decrypts it, and a
    // restore encrypts it again.
    webhook: kindOfRow({
      code: 33,
      key: string,
      form: fields<WebhookRecord>({ id: text, receiver: text, sealed: plain(bytes), updatedAtMs: plain(number) }),
      backup: {
        save: (webhook, saving) => unsealRecord(webhook, saving, 'the webhook', 'set it again (skein webhook set)'),
        restore: resealRecord,
      },
    }),
    notice: kindOfRow({
      code: 34,
      key: string,
      form: openFields<SentAlert>({ id: text, kind: text, severity: text, title: text, sinceMs: plain(number) }),
      // The old cluster has probably reported these alerts as resolved since the backup.
      backup: 'dropped',
    }),
    hostCheck: kindOfRow({
      code: 35,
      key: string,
      form: fields<HostCheckRecord>({
        node: text,
        findings: plain<HostCheckRecord['findings']>(hostFindings),
        sinceMs: plain(number),
        checkedAtMs: plain(number),
      }),
      backup: 'dropped',
    }),
  },
  open() {
    const [webhook, notice, hostCheck] = [
      new SortedTable<WebhookRecord>(),
      new SortedTable<SentAlert>(),
      new SortedTable<HostCheckRecord>(),
    ]
    return {
      tables: { webhook, notice, hostCheck },
      view: {
        webhook: () => webhook.get(webhookId),
        notices: (): Iterable<SentAlert> => notice.values(),
        hostCheck: (node: string) => hostCheck.get(node),
        hostChecks: (): Iterable<HostCheckRecord> => hostCheck.values(),
      },
    }
  },
})
