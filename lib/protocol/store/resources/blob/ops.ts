/**
 * The Raft log operations on the records of blobs (image layers and uploaded files, stored by digest) and on the tags of the
 * built-in registry. The bytes are stored on nodes, a blob's `holders`. A reservation protects a blob from garbage collection
 * until a service or tag uses it. Every manager applies these operations deterministically.
 */

import { SkeinError } from '../../../../base/errors.js'
import { array, boolean, bytes, natural, optional, string } from '../../../../base/wire/decode.js'
import { blobReservedMs, blobsMax, type StoredBlob, shortDigest } from '../../../../model/data/blob.js'
import { inNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import { canReclaimHistory } from '../namespace/history.js'
import { checkNamespace } from '../namespace/queries.js'
import { fitsQuota, rejectOverQuota } from '../namespace/quotas.js'
import { neededBlobs, pausedSinceRestore, withLayers } from './queries.js'
import { reclaimOwn, reclaimShared } from './reclaim.js'
import { blobKey } from './rows.js'

const ofBlob = { namespace: optional(string), digest: string }
/** Once a blob is in use, its reservation ends this soon. Another deploy that counts on the blob has that long to use it too. */
const usedReservedMs = 10_000
const tagsMax = 10_000

/** A blob's `file` is the hash of its encrypted bytes, and is set once the upload is complete. */
export const blobOps = {
  /**
   * Announces an upload to the node `uploadAt`, or extends a stored blob's reservation. An existing record of a stored blob, or
   * of the same size, keeps its encryption key (`sealed`).
   */
  'blob.reserve': operation(
    { fields: { ...ofBlob, id: string, sizeBytes: natural, sealed: bytes, uploadAt: optional(string) } },
    (draft, { namespace, digest, id, sizeBytes, sealed, uploadAt }) => {
      checkNamespace(draft.tables, namespace)
      const was = draft.tables.blob(digest, namespace)
      if (was === undefined) {
        const { tables } = draft
        // If the namespace's quota or the cluster's limit is reached, first drop blobs that are unused or that only old releases
        // need.
        reclaimOwn(
          draft,
          'blobs',
          namespace,
          () => fitsQuota(tables, namespace, 'blobs', 1) && fitsQuota(tables, namespace, 'blobBytes', sizeBytes),
        )
        reclaimShared(draft, 'blobs', blobsMax)
      }
      if (was === undefined && draft.tables.blobCount() >= blobsMax) throw tooMany('files and layers', blobsMax)
      const isRetained = was !== undefined && (was.file !== undefined || was.sizeBytes === sizeBytes)
      const subject = `blob ${shortDigest(digest)}`
      rejectOverQuota(draft.tables, namespace, 'blobs', { subject, more: was === undefined ? 1 : 0 })
      rejectOverQuota(draft.tables, namespace, 'blobBytes', { subject, more: isRetained ? 0 : sizeBytes - (was?.sizeBytes ?? 0) })
      const blob = isRetained ? was : { id, digest, sizeBytes, sealed, holders: [], ...inNamespace(namespace) }
      write(draft, { ...blob, reservedUntilMs: draft.atMs + blobReservedMs, uploadAt })
    },
  ),
  /** Completes an upload. Any earlier replicas were lost and had different encrypted bytes, so `node` becomes the only holder. */
  'blob.store': operation({ fields: { ...ofBlob, id: string, file: string, node: string } }, (draft, op) => {
    const was = draft.tables.blob(op.digest, op.namespace)
    if (was?.id !== op.id) throw missingBlob(op.digest)
    write(draft, { ...was, file: op.file, holders: [op.node], uploadAt: undefined, isRestored: undefined })
  }),
  /** Records whether a node has a replica. Skipped if the blob has since been collected or uploaded again. */
  'blob.hold': operation({ fields: { ...ofBlob, file: string, node: string, holds: boolean } }, (draft, op) => {
    const was = draft.tables.blob(op.digest, op.namespace)
    if (was?.file !== op.file) return
    const others = was.holders.filter((node) => node !== op.node)
    write(draft, op.holds ? { ...was, holders: [...others, op.node], isRestored: undefined } : { ...was, holders: others })
  }),
  /** Forgets the blobs that nothing needs or reserves, and the tags that builds gave them. */
  'blobs.collect': operation({ fields: {} }, (draft) => {
    const { tables, atMs } = draft
    const needed = neededBlobs(tables)
    const reserved = [...tables.blobs()].filter(({ reservedUntilMs }) => reservedUntilMs > atMs)
    const retained = new Set(reserved.flatMap(({ digest, namespace }) => withLayers(tables, [digest], namespace)))
    // Nothing is collected in a namespace that still misses a blob since a restore.
    const paused = canReclaimHistory(tables) ? pausedSinceRestore(tables) : undefined
    for (const blob of tables.blobs())
      if (!needed.has(blob) && !retained.has(blob) && !paused?.has(blob.namespace))
        draft.write({ kind: 'blob', key: blobKey(blob.namespace, blob.digest), record: undefined })
    for (const { name, digest, namespace } of tables.imageTags())
      if (tables.blob(digest, namespace) === undefined)
        draft.write({ kind: 'imageTag', key: blobKey(namespace, name), record: undefined })
  }),
  /** Gives a name to the image whose configuration is the blob. */
  'image.tag': operation(
    { fields: { ...ofBlob, name: string, platform: string, layers: array(string), isBuilt: boolean } },
    (draft, { namespace, digest, name, platform, layers, isBuilt }) => {
      const { tables, atMs } = draft
      const more = tables.imageTag(name, namespace) === undefined ? 1 : 0
      reclaimOwn(draft, 'names', namespace, () => fitsQuota(tables, namespace, 'images', more))
      if (more > 0) reclaimShared(draft, 'names', tagsMax)
      const [config] = [digest, ...layers].map((each) => storedBlob(draft, each, namespace))
      if (tables.imageTagCount() + more > tagsMax) throw tooMany('images', tagsMax)
      rejectOverQuota(tables, namespace, 'images', { subject: `image ${name}`, more })
      write(draft, { ...(config as StoredBlob), image: { platform, layers } })
      const record = { name, digest, updatedAtMs: atMs, isBuilt, ...inNamespace(namespace) }
      draft.write({ kind: 'imageTag', key: blobKey(namespace, name), record })
      if (!isBuilt) useBlobs(draft, [digest], namespace)
    },
  ),
  'image.untag': operation({ fields: { namespace: optional(string), name: string } }, (draft, { namespace, name }) => {
    const tag = draft.tables.imageTag(name, namespace)
    if (tag === undefined)
      throw new SkeinError('ERR_SKEIN_NOT_FOUND', `image ${name}: the cluster stores none; see skein image ls`, {
        kind: 'image',
        ref: name,
      })
    useBlobs(draft, [tag.digest], namespace)
    draft.write({ kind: 'imageTag', key: blobKey(namespace, name), record: undefined })
  }),
}

/**
 * Checks that the blobs are stored, and shortens their reservations. Call this from each operation that makes blobs needed.
 * @throws {SkeinError} ERR_SKEIN_NOT_FOUND
 */
export function useBlobs(draft: StoreDraft, digests: readonly string[], namespace: string | undefined): void {
  for (const digest of digests) storedBlob(draft, digest, namespace)
  const reservedUntilMs = draft.atMs + usedReservedMs
  for (const blob of withLayers(draft.tables, digests, namespace))
    if (blob.reservedUntilMs > reservedUntilMs) write(draft, { ...blob, reservedUntilMs })
}

/** A later namespace of the same name must inherit nothing. */
export function forgetBlobsIn(draft: StoreDraft, namespace: string): void {
  for (const { digest } of draft.tables.blobsIn(namespace))
    draft.write({ kind: 'blob', key: blobKey(namespace, digest), record: undefined })
  for (const { name } of draft.tables.imageTagsIn(namespace))
    draft.write({ kind: 'imageTag', key: blobKey(namespace, name), record: undefined })
}

/** The message is the same if another namespace has the blob. */
export function missingBlob(digest: string): SkeinError<'ERR_SKEIN_NOT_FOUND'> {
  const message = `blob ${shortDigest(digest)}: it was not sent to this namespace, or was collected since; deploy or push again`
  return new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'blob', ref: digest })
}

function storedBlob({ tables }: StoreDraft, digest: string, namespace: string | undefined): StoredBlob {
  const blob = tables.blob(digest, namespace)
  if (blob?.file === undefined) throw missingBlob(digest)
  return blob
}

/** Leaves out what is undefined, as a decoded row does. */
function write(draft: StoreDraft, blob: StoredBlob): void {
  const record = Object.fromEntries(Object.entries(blob).filter(([, value]) => value !== undefined)) as unknown as StoredBlob
  draft.write({ kind: 'blob', key: blobKey(blob.namespace, blob.digest), record })
}

function tooMany(what: string, limit: number): SkeinError {
  const message = `the cluster stores ${limit} ${what} already, as many as it may; remove unused services and images`
  return new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what, size: limit + 1, limit })
}
