/**
 * Decides, for the leader, which nodes store each blob (an image layer or uploaded files), and which blobs are garbage-collected.
 * A holder is a node with a replica, and a taker is a node that could store another. A reservation keeps an unused blob for a
 * limited time. Pure.
 */

import type { StoredBlob } from '../../../model/data/blob.js'
import type { Node } from '../../../model/nodes/node.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import type { BlobReport } from '../../../protocol/contract/data/blobs.js'
import type { Op } from '../../../protocol/store/command.js'
import {
  blobUses,
  describeBlobUses,
  missingSinceRestore,
  neededBlobs,
  pausedSinceRestore,
  withLayers,
} from '../../../protocol/store/resources/blob/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'

const copiesWanted = 2
const reportedMax = 5

export interface BlobPlan {
  readonly ops: readonly Op[]
  /** The blobs that need another replica, each with the nodes that could store it, best first. */
  readonly wanting: readonly { readonly blob: StoredBlob; readonly takers: readonly Node[] }[]
  /** The earliest expiry among the reservations of blobs that are otherwise unneeded. */
  readonly dueAtMs: number
}

export function planBlobs(view: StoreView, nowMs: number): BlobPlan {
  const needed = neededBlobs(view)
  const reserved = [...view.blobs()].filter((blob) => !needed.has(blob) && blob.reservedUntilMs > nowMs)
  const retained = new Set([...needed, ...reserved.flatMap(({ digest, namespace }) => withLayers(view, [digest], namespace))])
  const blobStores = blobStoresOf(view)
  const ops: Op[] = [...retained].flatMap((blob) => surplusHolders(view, blob).map((node) => holdOp(blob, node, false)))
  if (retained.size < view.blobCount() && mayCollect(view, retained)) ops.push({ op: 'blobs.collect' })
  const wanting = [...retained]
    .filter((blob) => liveHolders(view, blob).length > 0)
    .map((blob) => ({ blob, takers: takersOf(view, blob, blobStores) }))
    .filter(({ takers }) => takers.length > 0)
  return { ops, wanting, dueAtMs: reserved.reduce((soonest, blob) => Math.min(soonest, blob.reservedUntilMs), Infinity) }
}

/** After a restore, garbage collection may be paused for some namespaces. */
function mayCollect(view: StoreView, retained: ReadonlySet<StoredBlob>): boolean {
  const paused = pausedSinceRestore(view)
  return paused.size === 0 || [...view.blobs()].some((blob) => !retained.has(blob) && !paused.has(blob.namespace))
}

/** A single copy is reported only if another node could take a second. */
export function reportBlobs(view: StoreView): BlobReport {
  const [uses, blobStores] = [[...blobUses(view)], blobStoresOf(view)]
  const usesOf = (isLacking: (blob: StoredBlob) => boolean): BlobReport['lost'] => {
    const names = describeBlobUses(uses.filter(({ blob }) => isLacking(blob)))
    return { count: names.length, first: names.slice(0, reportedMax) }
  }
  return {
    lost: usesOf((blob) => liveHolders(view, blob).length === 0),
    single: usesOf((blob) => liveHolders(view, blob).length === 1 && takersOf(view, blob, blobStores).length > 0),
  }
}

/**
 * The nodes that may hold blobs, now or once they have registered. Those with a data directory come first, then those that are
 * not drained, then those that store the fewest bytes.
 */
export function blobStoresOf(view: StoreView): readonly Node[] {
  const storedBytes = new Map<string, number>()
  for (const { holders, sizeBytes } of view.blobs())
    for (const node of holders) storedBytes.set(node, (storedBytes.get(node) ?? 0) + sizeBytes)
  const rank = (node: Node): number => 2 * Number(!isDurable(node)) + Number(node.availability === 'drain')
  return [...view.nodes()]
    .filter((node) => node.state !== 'down')
    .sort((a, b) => rank(a) - rank(b) || (storedBytes.get(a.id) ?? 0) - (storedBytes.get(b.id) ?? 0))
}

/** The holders that are not down. A briefly unresponsive node still counts. */
export function liveHolders(view: StoreView, { holders }: StoredBlob): readonly Node[] {
  return holders.flatMap((id) => view.node(id) ?? []).filter(({ state }) => state !== 'down')
}

/** The blob stores on which a further copy would make the blob safer. */
export function takersOf(view: StoreView, blob: StoredBlob, blobStores: readonly Node[]): readonly Node[] {
  const live = liveHolders(view, blob)
  if (live.filter(isDurable).length >= copiesWanted) return []
  return blobStores.filter((node) => !blob.holders.includes(node.id) && (isDurable(node) || live.length < copiesWanted))
}

/** The holders to remove from the record. One that is down stays until two ready, durable nodes have replicas. */
function surplusHolders(view: StoreView, blob: StoredBlob): readonly string[] {
  const best = safeHolders(view, blob).slice(-copiesWanted)
  return blob.holders.filter((id) => (best.length === copiesWanted ? !best.includes(id) : view.node(id) === undefined))
}

function safeHolders(view: StoreView, blob: StoredBlob): readonly string[] {
  return liveHolders(view, blob).flatMap((node) => (node.state === 'ready' && isDurable(node) ? node.id : []))
}

/**
 * Compares the files that a node has listed with the cluster state. Returns corrections to the state, and the files to delete.
 * @param before The files that the node held according to the state before it was asked. Later ones cannot be in its list.
 * @param busy The files that are being finished or copied, and that the state will name shortly.
 * @param collected Files whose records this leader saw removed. While blobs are missing after a restore, other unknown files are
 * kept.
 */
export function compareStore(
  view: StoreView,
  node: string,
  { listed, before, busy }: Readonly<Record<'listed' | 'before' | 'busy', ReadonlySet<string>>>,
  collected: ReadonlySet<string> = new Set(),
): { readonly ops: readonly Op[]; readonly garbage: readonly string[] } {
  const ops: Op[] = []
  const wanted = new Set(busy)
  for (const blob of view.blobs()) {
    const { id, file, holders, uploadAt } = blob
    if (uploadAt === node) wanted.add(`${id}.part`)
    if (file === undefined) continue
    const [holds, isWanting] = [holders.includes(node), safeHolders(view, blob).length < copiesWanted]
    if (holds || isWanting) wanted.add(file)
    if ((isWanting && !holds) || busy.has(file)) wanted.add(`${file}.part`)
    if (holds && before.has(file) && !listed.has(file)) ops.push(holdOp(blob, node, false))
    if (!holds && isWanting && listed.has(file)) ops.push(holdOp(blob, node, true))
  }
  const garbage = [...listed].filter((name) => !wanted.has(name))
  const isPaused = garbage.length > 0 && missingSinceRestore(view).length > 0
  return { ops, garbage: isPaused ? garbage.filter((name) => collected.has(name)) : garbage }
}

/** The operation that adds the node to the blob's holders or, if `holds` is false, removes it. */
export function holdOp({ namespace, digest, file = '' }: StoredBlob, node: string, holds: boolean): Op {
  return { op: 'blob.hold', ...inNamespace(namespace), digest, file, node, holds }
}

/** True if the node has a data directory, so that its replicas survive a restart. */
export function isDurable({ isEphemeral }: Node): boolean {
  return isEphemeral !== true
}
