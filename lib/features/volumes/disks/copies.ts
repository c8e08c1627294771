/**
 * Reconciles the store's records of data copies (snapshots and other retained volume data) with the volumes in one node's Docker
 * engine. A snapshot has kind `copy`, and an empty companion volume whose label holds its metadata, from which a lost record can
 * be rebuilt. The `spare.*` operations change these records.
 */

import * as v from 'valibot'
import {
  copyPrefix,
  copyVolumeOf,
  isCopyVolume,
  metadataLabel,
  metadataSuffix,
  metadataVolumeOf,
} from '../../../model/data/copy-volume.js'
import { volumeNameForm } from '../../../model/data/mount.js'
import { legIdsOf } from '../../../model/data/restore.js'
import { isSlotVolume } from '../../../model/data/slot-volume.js'
import { type DataCopy, isActive } from '../../../model/data/transfer.js'
import { isPath, ownerOfData, sourceOf } from '../../../model/data/volume.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import { scopeOf } from '../../../model/tenants/scope.js'
import type { Op } from '../../../protocol/store/command.js'
import { lineageOf } from '../../../protocol/store/resources/disk/queries.js'
import { isInUse, nodeOfCopy } from '../../../protocol/store/resources/transfer/queries.js'
import { namespaceOfData, volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { EngineVolume } from '../../../runtime/drivers/engine-store.js'
import { snapshotLocationsOf } from '../transfers/locations.js'

/** An engine's list of volumes. It cannot be compared with records that have changed since it was requested. */
export interface SnapshotInventory {
  readonly node: string
  readonly volumes: readonly Pick<EngineVolume, 'name' | 'labels'>[]
  /** The records as they were before the engine was asked. */
  readonly before: readonly DataCopy[]
}

const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0))
const texts = v.pipe(v.array(v.string()), v.nonEmpty())
const metadataSchema = v.pipe(
  v.string(),
  v.maxLength(65_536),
  v.parseJson(),
  v.object({
    clusters: texts,
    names: texts,
    sources: texts,
    sizeBytes: count,
    atMs: v.pipe(v.number(), v.minValue(0)),
    keep: v.exactOptional(count),
    isPinned: v.exactOptional(v.boolean()),
    undoUntilMs: v.exactOptional(v.pipe(v.number(), v.finite(), v.minValue(1))),
  }),
)

/**
 * The recorded copies whose volumes the engine lacks. An engine that started without its disk lacks them too. A snapshot's record
 * can be rebuilt from its metadata, so it always counts; other copies count only if the engine still has some of its expected
 * data.
 */
export function missingCopies(view: StoreView, inventory: SnapshotInventory): readonly DataCopy[] {
  const names = new Set(inventory.volumes.map(({ name }) => name))
  const settled = settledIn(view, inventory)
  const hasItsDisk = (): boolean =>
    settled.flatMap(snapshotLocationsOf).some(({ source }) => names.has(source)) ||
    inventory.volumes.some(({ name }) => volumeOwnerOf(view, name)?.node === inventory.node)
  return settled.filter((copy) => {
    const locations = snapshotLocationsOf(copy)
    // The engine's list omits the volumes that skein creates for image VOLUMEs and anonymous mounts.
    const isMissing =
      locations.length > 0 &&
      !copy.names.some(isSlotVolume) &&
      locations.every(({ source }) => !isPath(source) && !names.has(source))
    return isMissing && !isInUse(view, copy) && (copy.kind === 'copy' || hasItsDisk())
  })
}

/**
 * The metadata to write for complete snapshots that lack it, including those of skein 0.5.0. The undo snapshot of a restore waits
 * until the restore ends, which sets its expiry.
 */
export function missingMetadata(
  view: StoreView,
  inventory: SnapshotInventory,
): readonly { readonly id: string; readonly note: string }[] {
  const present = new Set(inventory.volumes.map(({ name }) => name))
  return settledIn(view, inventory).flatMap((copy) => {
    const { id, kind, isUndo, expiresAtMs: undoUntilMs, names, sources, sizeBytes, atMs, keep, isPinned } = copy
    if (kind !== 'copy' || !present.has(copyVolumeOf(id)) || present.has(metadataVolumeOf(id))) return []
    if (isUndo ? isInUse(view, copy) : undoUntilMs !== undefined) return []
    return {
      id,
      note: JSON.stringify({ clusters: lineageOf(view), names, sources, sizeBytes, atMs, keep, isPinned, undoUntilMs }),
    }
  })
}

/** The metadata of snapshots that were pinned or unpinned since. A volume's labels cannot change, so it is written anew. */
export function outdatedMetadata(view: StoreView, inventory: SnapshotInventory): readonly string[] {
  const pins = new Map(settledIn(view, inventory).map(({ id, isPinned = false }) => [id, isPinned]))
  return metadataIn(view, inventory).flatMap(({ id, note }) => (pins.get(id) === !note.isPinned ? metadataVolumeOf(id) : []))
}

/** The operations that record snapshots which the store lacks, or lists under a lost node or an earlier namespace. */
export function foundOps(view: StoreView, inventory: SnapshotInventory, copiesMax = Infinity): readonly Op[] {
  const byCopy = metadataIn(view, inventory).map(({ id, hasData, note: { clusters: _, isPinned, ...metadata } }): Op[] => {
    const known = view.dataCopy(id)
    const namespace = inNamespace(namespaceOfData(view, metadata.names[0] ?? ''))?.namespace
    const holder = known && nodeOfCopy(view, known)?.id
    const hasChanged =
      known === undefined
        ? !inventory.before.some((copy) => copy.id === id) && isPlausible(view, metadata)
        : holder === undefined || (holder === inventory.node && namespace !== undefined && known.namespace !== namespace)
    if (!hasData || !hasChanged) return []
    const found: Op = { op: 'spare.found', id, node: inventory.node, ...metadata }
    // Metadata may be out of date, so its pin applies only if there is no record.
    const pins = isPinned && known === undefined && metadata.undoUntilMs === undefined
    return pins ? [found, { op: 'spare.pin', id, isPinned }] : [found]
  })
  return byCopy
    .filter((ops) => ops.length > 0)
    .slice(0, copiesMax)
    .flat()
}

/** The metadata volumes whose snapshots were deleted outside skein. */
export function orphanedMetadata(view: StoreView, inventory: SnapshotInventory): readonly string[] {
  return metadataIn(view, inventory).flatMap(({ id, hasData }) => (hasData || view.dataCopy(id) ? [] : metadataVolumeOf(id)))
}

/** The ids of the copies that the tables list, or that a transfer may be writing. */
export function knownCopies(view: StoreView): readonly string[] {
  return [...Array.from(view.dataCopies(), ({ id }) => id), ...[...view.transfers()].filter(isActive).flatMap(legIdsOf)]
}

/** True for a metadata volume, and for a snapshot volume that has either a record or a metadata volume. */
export function isDescribed(known: ReadonlySet<string>, volume: string, volumes: SnapshotInventory['volumes']): boolean {
  const id = volume.slice(copyPrefix.length)
  return volume.endsWith(metadataSuffix) || known.has(id) || volumes.some(({ name }) => name === metadataVolumeOf(id))
}

/**
 * The node's records that can be compared with the inventory: unchanged since it was requested, not being deleted (`isDropped`),
 * and not still being uploaded (`isOpen`).
 */
function settledIn(view: StoreView, { node, before }: SnapshotInventory): readonly DataCopy[] {
  return before.filter(
    (copy) => view.dataCopy(copy.id) === copy && nodeOfCopy(view, copy)?.id === node && !copy.isDropped && !copy.isOpen,
  )
}

/**
 * Parses the metadata volumes. Keeps only those of this cluster and of the clusters that it was restored from (its lineage),
 * because unrelated clusters may share the engine.
 */
function metadataIn(view: StoreView, { volumes }: SnapshotInventory) {
  const [present, lineage] = [new Set(volumes.map(({ name }) => name)), lineageOf(view)]
  return volumes.flatMap(({ name, labels }) => {
    const parsed =
      isCopyVolume(name) && name.endsWith(metadataSuffix) ? v.safeParse(metadataSchema, labels[metadataLabel]) : undefined
    if (!parsed?.success || !parsed.output.clusters.some((cluster) => lineage.includes(cluster))) return []
    const id = name.slice(copyPrefix.length, -metadataSuffix.length)
    return { id, note: parsed.output, hasData: present.has(copyVolumeOf(id)) }
  })
}

/**
 * Validates metadata, because a restore writes to the locations in it. It must name a single namespace, and only host paths that
 * the cluster has on record.
 */
function isPlausible(view: StoreView, { names, sources }: Pick<DataCopy, 'names' | 'sources'>): boolean {
  const isAllowed = (name: string): boolean => view.volume(name) !== undefined || volumeNameForm.test(sourceOf(name))
  const scopes = new Set(names.map((name) => scopeOf(ownerOfData(name))))
  return scopes.size === 1 && names.every(isAllowed) && sources.every((source) => names.some((name) => sourceOf(name) === source))
}
