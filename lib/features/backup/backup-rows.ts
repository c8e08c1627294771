/** Selects the rows and fields that go into a backup, by the rule that each kind of row declares. Pure. */

import type { BackupRuleContext } from '../../protocol/store/backup-rule.js'
import { rowKinds, type StoreRow } from '../../protocol/store/rows.js'

/**
 * @param rows In snapshot order: a service comes before its dependent rows.
 * @param unseal Decrypts a secret. The backup is encrypted with its own key.
 */
export function* rowsToBackUp(rows: Iterable<StoreRow>, unseal: BackupRuleContext['unseal']): Generator<StoreRow> {
  const saving = { unseal, needed: new Set<string>() }
  for (const row of rows) {
    const { backup } = rowKinds[row.kind]
    const record = backup === 'dropped' || row.record === undefined ? undefined : backup.save(row.record, saving, row.key)
    if (record !== undefined) yield { ...row, record } as StoreRow
  }
}
