/**
 * Tests `note`, an optional text on services, secrets, configs and networks. `openHarness` opens a store
 * whose commands commit at once, and `found` bootstraps the cluster.
 */
import { Readable } from 'node:stream'
import t from 'tap'
import { releaseLevel } from '../../../../lib/base/version.js'
import { rowsToBackUp } from '../../../../lib/features/backup/backup-rows.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { snapshotChunks, tablesFromChunks } from '../../../../lib/protocol/store/snapshot.js'
import type { Tables } from '../../../../lib/protocol/store/tables.js'
import { found, openHarness } from './harness.js'

const head = { name: 'a', labels: {}, note: 'kept' }
const spec = { ...head, task: { command: ['true'] } }
const data = Uint8Array.of(1)
const ops: readonly Op[] = [
  { op: 'service.create', id: 'service00001', spec },
  { op: 'secret.create', id: 'secret000001', ...head, sealed: data },
  { op: 'config.create', id: 'config000001', ...head, data },
  { op: 'network.create', id: 'network00001', ...head },
]

t.test('notes are in snapshots and backups, and a new note makes no new version', async (t) => {
  const { store, submit } = await openHarness()
  await submit(found, { op: 'cluster.level', level: releaseLevel })
  await submit(...ops)
  const copy = await tablesFromChunks(Readable.from(snapshotChunks(store.view() as Tables)))
  const saved = [...rowsToBackUp(copy.rows(), ({ sealed }) => sealed)].filter((row) =>
    JSON.stringify(row).includes('"note":"kept"'),
  )
  t.strictSame(saved.map(({ kind }) => kind).sort(), ['config', 'network', 'secret', 'service'])
  await submit({ op: 'service.update', id: 'service00001', spec: { ...spec, note: 'other' } })
  t.hasStrict(store.view().service('service00001'), { specVersion: 1, spec: { note: 'other' } })
})
