/**
 * Tests `rowsToBackUp`, which prepares the rows of the cluster state for a backup. Its second argument decrypts the `sealed`
 * (encrypted) value of a secret or a registry login, and here it always fails.
 */
import t from 'tap'
import { rowsToBackUp } from '../../../../lib/features/backup/backup-rows.js'
import type { StoreRow } from '../../../../lib/protocol/store/rows.js'

t.test('a secret or credential that cannot be decrypted fails the backup, with its name and the remedy', async (t) => {
  const sealed = Uint8Array.of(1)
  const secret = { id: 's', name: 'password', labels: {}, sealed, createdAtMs: 0, updatedAtMs: 0, version: 1 }
  const login = { id: 'example.com', username: 'u', sealed, updatedAtMs: 0 }
  const save = (row: StoreRow) => () => [
    ...rowsToBackUp([row], () => {
      throw new Error('another key')
    }),
  ]
  const code = 'ERR_SKEIN_CORRUPT'
  t.throws(save({ kind: 'secret', key: 's', record: secret }), { code, message: /^secret password: .*skein secret rm/ })
  t.throws(save({ kind: 'registry', key: login.id, record: login }), { code, message: /^login to example.com: .*registry login/ })
})
