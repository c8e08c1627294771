/** Makes room for new images and files by dropping those of old releases. Pure. */

import { blobReservedMs, type StoredBlob } from '../../../model/blob.js'
import { namespaceOf } from '../../../model/namespace.js'
import type { Draft } from '../../draft.js'
import { dropHistoryOf, lastUsesIn, reclaims, stillUsed } from '../namespace/history.js'
import { withLayers } from './queries.js'
import { blobKey } from './rows.js'

/** Drops the namespace's history, the oldest first, until there is room. A refusal of the command brings all of it back. */
export function reclaimBlobs(draft: Draft, namespace: string | undefined, hasRoom: () => boolean): void {
  if (namespace !== undefined && reclaims(draft.tables) && !hasRoom())
    dropUntil(draft, namespace, dispensableIn(draft, namespace), hasRoom)
}

/** At a limit of the whole cluster, the namespace with the most history gives way first. */
export function reclaimSharedBlobs(draft: Draft, hasRoom: () => boolean): void {
  if (!reclaims(draft.tables) || hasRoom()) return
  const histories = Array.from(new Set(Array.from(draft.tables.blobs(), namespaceOf)), (namespace) => {
    const groups = dispensableIn(draft, namespace)
    return { namespace, groups, size: groups.flat().length }
  })
  for (const { namespace, groups } of histories.sort((a, b) => b.size - a.size)) dropUntil(draft, namespace, groups, hasRoom)
}

type Groups = readonly (readonly StoredBlob[])[]

/** Blobs with the same last use go together, so no image outlives one of its layers. Oldest first. */
function dispensableIn({ tables, atMs }: Draft, namespace: string): Groups {
  const [uses, blobs] = [lastUsesIn(tables, namespace), [...tables.blobsIn(namespace)]]
  // A reservation from before the last use belongs to a deploy that has ended.
  const reserved = blobs.filter(
    ({ digest, reservedUntilMs }) =>
      reservedUntilMs > atMs && reservedUntilMs - blobReservedMs >= (uses.get(digest) ?? -Infinity),
  )
  const pushed = [...tables.imageTagsIn(namespace)].filter(({ isBuilt }) => !isBuilt)
  const kept = new Set(
    withLayers(
      tables,
      [...reserved, ...pushed].map(({ digest }) => digest),
      namespace,
    ),
  )
  const groups = new Map<number, StoredBlob[]>()
  for (const blob of blobs) {
    const usedAtMs = uses.get(blob.digest) ?? 0
    if (usedAtMs === stillUsed || kept.has(blob)) continue
    if (!groups.has(usedAtMs)) groups.set(usedAtMs, [])
    groups.get(usedAtMs)?.push(blob)
  }
  return [...groups].sort(([a], [b]) => a - b).map(([, group]) => group)
}

function dropUntil(draft: Draft, namespace: string, groups: Groups, hasRoom: () => boolean): void {
  for (const group of groups) {
    if (hasRoom()) return
    const digests = new Set(group.map(({ digest }) => digest))
    dropHistoryOf(draft, namespace, digests)
    for (const digest of digests) draft.write({ kind: 'blob', key: blobKey(namespace, digest), record: undefined })
    for (const { name, digest } of draft.tables.imageTagsIn(namespace))
      if (digests.has(digest)) draft.write({ kind: 'imageTag', key: blobKey(namespace, name), record: undefined })
  }
}
