/**
 * Frees capacity when a new blob (an image layer or uploaded files) or image tag would exceed a namespace's quota or the
 * cluster's limit. It drops blobs that are unused or that only old releases need, together with that history. Runs on every
 * manager as part of applying a Raft command.
 */

import { blobReservedMs, type StoredBlob } from '../../../../model/data/blob.js'
import { namespaceOf } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import { canReclaimHistory, dropHistoryOf, lastUsesIn, stillUsed } from '../namespace/history.js'
import { withLayers } from './queries.js'
import { blobKey } from './rows.js'

/**
 * An upload that no deploy has used for this long may be dropped once all history is gone, because its client has probably died.
 * A shorter time fails more deploys with several slow builds; a longer time refuses the next deploy for longer.
 */
const abandonedMs = 10 * 60_000
/** Searching all namespaces delays applying the log, so each search frees this many more than the cluster's limit requires. */
const sharedHeadroom = 100

/**
 * Which limit was reached. At the limit on image names, only tags are dropped, because releases refer to their images by digest.
 */
type LimitKind = 'blobs' | 'names'
type Groups = readonly (readonly StoredBlob[])[]

const droppers = { blobs: dropBlobs, names: dropNames }

/** Drops the namespace's history, oldest first, until `hasCapacity` holds. If the command is rejected, all of it is rolled back. */
export function reclaimOwn(draft: StoreDraft, sort: LimitKind, namespace: string | undefined, hasCapacity: () => boolean): void {
  if (namespace === undefined || !canReclaimHistory(draft.tables)) return
  // The first pass respects every upload's reservation, which protects it for an hour. The second also drops abandoned uploads.
  for (const reservedMs of [blobReservedMs, abandonedMs])
    if (!hasCapacity()) droppers[sort](draft, namespace, dispensableIn(draft, namespace, reservedMs), hasCapacity)
}

/** Frees capacity for one more at a cluster-wide limit, starting with the namespace that has the most history. */
export function reclaimShared(draft: StoreDraft, sort: LimitKind, limit: number): void {
  const { tables } = draft
  const count = (): number => (sort === 'blobs' ? tables.blobCount() : tables.imageTagCount())
  if (!canReclaimHistory(tables) || count() < limit) return
  const histories = Array.from(new Set(Array.from(tables.blobs(), namespaceOf)), (namespace) => {
    const groups = dispensableIn(draft, namespace, blobReservedMs)
    return { namespace, groups, size: (sort === 'blobs' ? groups.flat() : namesOf(draft, namespace, groups)).length }
  })
  for (const { namespace, groups } of histories.sort((a, b) => b.size - a.size))
    if (count() >= limit) droppers[sort](draft, namespace, groups, () => count() < limit - sharedHeadroom)
}

/**
 * The blobs that may be dropped, grouped by their last use, oldest first. A group is dropped together, so that no image outlives
 * one of its layers.
 */
function dispensableIn({ tables, atMs }: StoreDraft, namespace: string, reservedMs: number): Groups {
  const [uses, blobs] = [lastUsesIn(tables, namespace), [...tables.blobsIn(namespace)]]
  // A reservation from before the last use belongs to a deploy that has ended.
  const reserved = blobs.filter(({ digest, reservedUntilMs }) => {
    const reservedAtMs = reservedUntilMs - blobReservedMs
    return reservedAtMs + reservedMs > atMs && reservedAtMs >= (uses.get(digest) ?? -Infinity)
  })
  const pushed = [...tables.imageTagsIn(namespace)].filter(({ isBuilt }) => !isBuilt)
  const retained = new Set(
    withLayers(
      tables,
      [...reserved, ...pushed].map(({ digest }) => digest),
      namespace,
    ),
  )
  const groups = new Map<number, StoredBlob[]>()
  for (const blob of blobs) {
    const usedAtMs = uses.get(blob.digest) ?? 0
    if (usedAtMs === stillUsed || retained.has(blob)) continue
    if (!groups.has(usedAtMs)) groups.set(usedAtMs, [])
    groups.get(usedAtMs)?.push(blob)
  }
  return [...groups].sort(([a], [b]) => a - b).map(([, group]) => group)
}

function dropBlobs(draft: StoreDraft, namespace: string, groups: Groups, hasCapacity: () => boolean): void {
  for (const group of groups) {
    if (hasCapacity()) return
    const digests = new Set(group.map(({ digest }) => digest))
    dropHistoryOf(draft, namespace, digests)
    for (const digest of digests) draft.write({ kind: 'blob', key: blobKey(namespace, digest), record: undefined })
    dropNames(draft, namespace, [group], () => false)
  }
}

function dropNames(draft: StoreDraft, namespace: string, groups: Groups, hasCapacity: () => boolean): void {
  for (const name of namesOf(draft, namespace, groups)) {
    if (hasCapacity()) return
    draft.write({ kind: 'imageTag', key: blobKey(namespace, name), record: undefined })
  }
}

/** In the order of the groups. */
function namesOf({ tables }: StoreDraft, namespace: string, groups: Groups): readonly string[] {
  const names = new Map(groups.flat().map(({ digest }) => [digest, [] as string[]]))
  for (const { name, digest } of tables.imageTagsIn(namespace)) names.get(digest)?.push(name)
  return [...names.values()].flat()
}
