/** Makes a backup from this manager's own tables. Every manager has the full state, so the leader need not do the work. */

import { SkeinError } from '../../base/errors.js'
import { setImmediate } from '../../base/timers.js'
import type { ControlDeps } from '../../control/manager/api/deps.js'
import { parkedForBackup } from '../../control/orchestrator/autoscale/parking.js'
import type { StoredBlob } from '../../model/data/blob.js'
import type { Service } from '../../model/spec/service.js'
import type { BulkTransport } from '../../protocol/contract/peers/bulk.js'
import type { PassphraseKey } from '../../protocol/security/index.js'
import { blobUses } from '../../protocol/store/resources/blob/queries.js'
import type { StoreRow } from '../../protocol/store/rows.js'
import type { Store } from '../../protocol/store/store.js'
import { fetchPieces } from '../blobs/fetch.js'
import { blobLocationFor } from '../blobs/leader/deps.js'
import { backupWithCopies, type CopyPart } from './index.js'

export interface BackupDeps extends Pick<ControlDeps, 'clock' | 'leaderWaitMs' | 'linearizable' | 'node' | 'openSecret'> {
  readonly bulk: Pick<BulkTransport, 'read'>
  readonly store: Pick<Store, 'view' | 'rows' | 'reloading'>
}

/**
 * Streams a consistent snapshot that includes every write acknowledged before the call.
 * @throws {SkeinError} ERR_SKEIN_NO_QUORUM, ERR_SKEIN_PRECONDITION (the cluster is still bootstrapping), ERR_SKEIN_CORRUPT (a
 * secret cannot be decrypted)
 */
export async function* streamBackup(
  deps: BackupDeps,
  { images, ...key }: PassphraseKey & { readonly images?: true },
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  const { clock, store, leaderWaitMs, linearizable, openSecret } = deps
  await linearizable(leaderWaitMs)
  while (store.reloading !== undefined) await store.reloading
  const { cluster, version: index } = store.view()
  if (cluster === undefined)
    throw new SkeinError('ERR_SKEIN_PRECONDITION', 'the cluster is still bootstrapping; try again', {
      what: 'founding',
      reason: 'starting',
    })
  // A backup has no tasks, so the service's record itself must list its replicas with data, including those that were scaled away
  // ("parked").
  const services = new Map(Array.from(store.view().services(), (each) => [each.id, parkedForBackup(store.view(), each)]))
  const source = { cluster, index, rows: withServices(store.rows(), services), nowMs: clock.wallMs(), openSecret }
  // A blob that is lost for good must not prevent backups. The restore names it.
  const uses = [...blobUses(store.view())].filter(({ blob, image }) => blob.holders.length > 0 && (images || image === undefined))
  const copies = copiesOf(deps, new Set(uses.map(({ blob }) => blob)), signal ?? new AbortController().signal)
  for await (const piece of backupWithCopies(source, key, copies)) {
    if (signal?.aborted) return
    yield piece
    // Yield to the event loop between chunks, so that a fast reader cannot starve heartbeats and elections.
    await setImmediate()
  }
}

function* withServices(rows: Iterable<StoreRow>, services: ReadonlyMap<string, Service>): Generator<StoreRow> {
  for (const row of rows) yield row.kind === 'service' ? { ...row, record: services.get(row.key) } : row
}

/** Fetches the blobs (image layers and uploaded files), and verifies each piece, so that a backup never contains a damaged one. */
async function* copiesOf(deps: BackupDeps, blobs: Iterable<StoredBlob>, signal: AbortSignal): AsyncGenerator<CopyPart> {
  for (const blob of blobs) {
    const locateBlob = async () => {
      const view = deps.store.view()
      const now = view.blob(blob.digest, blob.namespace)
      return blobLocationFor(view, now?.file === blob.file ? (now ?? blob) : blob, deps.node, deps.openSecret)
    }
    for await (const { sealed } of fetchPieces(deps, locateBlob, signal)) yield { file: blob.file ?? '', data: sealed }
  }
}
