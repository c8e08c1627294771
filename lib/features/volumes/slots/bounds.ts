/** Keeps the retired volumes that expire within their bounds. Those to which a slot may return are never deleted early. Pure. */

import { withoutEngineName } from '../../../model/data/slot-volume.js'
import type { Spare } from '../../../model/data/transfer.js'
import { quotaOf } from '../../../protocol/store/resources/namespace/quotas.js'
import { isInUse } from '../../../protocol/store/resources/transfer/queries.js'
import type { View } from '../../../protocol/store/view.js'
import type { VolumeLook } from '../../../runtime/drivers/engine-slots.js'
import { slotOf } from './volume-use.js'

export interface Eviction {
  readonly spare: Spare
  /** Completes "deleted early, because". */
  readonly reason: string
}

const diskShare = 0.1
/** Time to undo a mistaken removal of a large database. It needs no new space, and a disk that runs low frees it. */
const graceMs = 86_400_000

/** The measured ones, oldest first. */
export function expiringIn(view: View): readonly Spare[] {
  const all = [...view.spares()].filter(
    (spare) => spare.retired?.diskBytes !== undefined && spare.expiresAtMs !== undefined && !spare.isDropped,
  )
  return all.filter((spare) => !isInUse(view, spare)).sort((a, b) => a.atMs - b.atMs)
}

export function evictionsOf(view: View, nowMs: number): readonly Eviction[] {
  const evictions: Eviction[] = []
  let left = expiringIn(view)
  const evict = (
    keyOf: (spare: Spare) => unknown,
    surplusOf: (group: readonly Spare[]) => readonly Spare[],
    reason: string,
  ): void => {
    const surplus = new Set(groupsOf(left, keyOf).flatMap(surplusOf))
    for (const spare of surplus) evictions.push({ spare, reason })
    left = left.filter((spare) => !surplus.has(spare))
  }
  // The largest stays, so that a crash loop cannot displace the real data.
  const besidesNewestAndLargest = (group: readonly Spare[]) => group.slice(0, -1).filter((spare) => spare !== largestOf(group))
  evict(slotKeyOf, besidesNewestAndLargest, 'only the newest and the largest of a slot and path are kept')
  evict(
    ({ namespace }) => namespace,
    (group) => beyond(group, quotaOf(view, group[0]?.namespace, 'volumeBytes')),
    "retired volumes may not exceed the namespace's quota volumeBytes",
  )
  left = left.filter(({ atMs }) => nowMs - atMs >= graceMs)
  evict(
    ({ node }) => node,
    (group) => beyond(group, diskShare * (group.at(-1)?.retired?.diskBytes ?? 0) || undefined),
    'after a day, retired volumes may use only a tenth of a disk',
  )
  return evictions
}

/** The bound that a volume exceeds by itself. The quota deletes it at once, and the share of the disk after a day. */
export function boundExceededBy(
  view: View,
  namespace: string | undefined,
  inspection: VolumeLook | undefined,
): 'quota' | 'disk' | undefined {
  const { sizeBytes = 0, diskBytes = 0 } = inspection ?? {}
  if (sizeBytes > (quotaOf(view, namespace, 'volumeBytes') ?? sizeBytes)) return 'quota'
  return diskBytes > 0 && sizeBytes > diskShare * diskBytes ? 'disk' : undefined
}

/** At each step, the namespace with the most bytes gives up one. It keeps the largest of each slot and path until last. */
export function inOrderOfEviction(spares: readonly Spare[]): readonly Spare[] {
  const largest = new Set(groupsOf(spares, slotKeyOf).map(largestOf))
  const ranked = groupsOf(spares, ({ namespace }) => namespace).flatMap((group) => {
    let storedBytes = bytesOf(group)
    return group
      .toSorted((a, b) => Number(largest.has(a)) - Number(largest.has(b)))
      .map((spare) => {
        storedBytes -= spare.sizeBytes
        return { spare, storedBytes: storedBytes + spare.sizeBytes }
      })
  })
  return ranked.sort((a, b) => b.storedBytes - a.storedBytes).map(({ spare }) => spare)
}

/** A volume that exceeds the limit by itself goes first, because no other deletion could make room for it. */
function beyond(group: readonly Spare[], limitBytes = Number.POSITIVE_INFINITY): readonly Spare[] {
  const surplus = group.filter(({ sizeBytes }) => sizeBytes > limitBytes)
  const fitting = group.filter(({ sizeBytes }) => sizeBytes <= limitBytes)
  let usedBytes = bytesOf(fitting)
  for (const spare of usedBytes > limitBytes ? inOrderOfEviction(fitting) : []) {
    if (usedBytes <= limitBytes) break
    surplus.push(spare)
    usedBytes -= spare.sizeBytes
  }
  return surplus
}

/** A global service has a slot on each node. */
function slotKeyOf({ names: [name = ''], node }: Spare): string {
  return withoutEngineName(name) + (slotOf(name) === 0 ? node : '')
}

/** The oldest among equals. */
function largestOf(group: readonly Spare[]): Spare {
  return group.reduce((largest, spare) => (spare.sizeBytes > largest.sizeBytes ? spare : largest))
}

function bytesOf(spares: readonly Spare[]): number {
  return spares.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
}

function groupsOf(spares: readonly Spare[], keyOf: (spare: Spare) => unknown): readonly (readonly Spare[])[] {
  const groups = new Map<unknown, Spare[]>()
  for (const spare of spares) if (!groups.get(keyOf(spare))?.push(spare)) groups.set(keyOf(spare), [spare])
  return [...groups.values()]
}
