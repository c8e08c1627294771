/**
 * Decides which retired volumes are deleted before they expire, to limit their number and disk usage. A retired volume is an
 * image's VOLUME or an anonymous volume that its replica no longer uses, and that is kept for a restore. Those without an expiry,
 * to which a replica may still return, are never deleted early.
 */

import { sumBy } from '../../../base/values/sum.js'
import { withoutEngineName } from '../../../model/data/slot-volume.js'
import type { DataCopy } from '../../../model/data/transfer.js'
import { quotaOf } from '../../../protocol/store/resources/namespace/quotas.js'
import { isInUse } from '../../../protocol/store/resources/transfer/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { VolumeLook } from '../../../runtime/drivers/engine-slots.js'
import { slotOf } from './volume-use.js'

export interface Eviction {
  readonly copy: DataCopy
  /** Completes "deleted early, because". */
  readonly reason: string
}

const diskShare = 0.1
/**
 * The disk share applies only after this time, so that the mistaken removal of a large database can be undone. Keeping it takes
 * no extra space, and a node deletes it if its disk runs low.
 */
const graceMs = 86_400_000

/** The retired volumes that have an expiry and have been measured, oldest first. */
export function expiringIn(view: StoreView): readonly DataCopy[] {
  const all = [...view.dataCopies()].filter(
    (copy) => copy.retired?.diskBytes !== undefined && copy.expiresAtMs !== undefined && !copy.isDropped,
  )
  return all.filter((copy) => !isInUse(view, copy)).sort((a, b) => a.atMs - b.atMs)
}

export function evictionsOf(view: StoreView, nowMs: number): readonly Eviction[] {
  const evictions: Eviction[] = []
  let left = expiringIn(view)
  const evict = (
    keyOf: (copy: DataCopy) => unknown,
    surplusOf: (group: readonly DataCopy[]) => readonly DataCopy[],
    reason: string,
  ): void => {
    const surplus = new Set(groupsOf(left, keyOf).flatMap(surplusOf))
    for (const copy of surplus) evictions.push({ copy, reason })
    left = left.filter((copy) => !surplus.has(copy))
  }
  // The largest stays, so that a crash loop cannot displace the real data.
  const besidesNewestAndLargest = (group: readonly DataCopy[]) => group.slice(0, -1).filter((copy) => copy !== largestOf(group))
  evict(slotKeyOf, besidesNewestAndLargest, 'only the newest and the largest of a slot and path are kept')
  evict(
    ({ namespace }) => namespace,
    (group) => surplusOverLimit(group, quotaOf(view, group[0]?.namespace, 'volumeBytes')),
    "retired volumes may not exceed the namespace's quota volumeBytes",
  )
  left = left.filter(({ atMs }) => nowMs - atMs >= graceMs)
  evict(
    ({ node }) => node,
    (group) => surplusOverLimit(group, diskShare * (group.at(-1)?.retired?.diskBytes ?? 0) || undefined),
    'after a day, retired volumes may use only a tenth of a disk',
  )
  return evictions
}

/** The bound that a volume exceeds by itself. The quota deletes it at once, and the share of the disk after a day. */
export function boundExceededBy(
  view: StoreView,
  namespace: string | undefined,
  inspection: VolumeLook | undefined,
): 'quota' | 'disk' | undefined {
  const { sizeBytes = 0, diskBytes = 0 } = inspection ?? {}
  if (sizeBytes > (quotaOf(view, namespace, 'volumeBytes') ?? sizeBytes)) return 'quota'
  return diskBytes > 0 && sizeBytes > diskShare * diskBytes ? 'disk' : undefined
}

/** At each step, the namespace with the most bytes gives up one. It keeps the largest of each slot and path until last. */
export function inOrderOfEviction(copies: readonly DataCopy[]): readonly DataCopy[] {
  const largest = new Set(groupsOf(copies, slotKeyOf).map(largestOf))
  const ranked = groupsOf(copies, ({ namespace }) => namespace).flatMap((group) => {
    let storedBytes = bytesOf(group)
    return group
      .toSorted((a, b) => Number(largest.has(a)) - Number(largest.has(b)))
      .map((copy) => {
        storedBytes -= copy.sizeBytes
        return { copy, storedBytes: storedBytes + copy.sizeBytes }
      })
  })
  return ranked.sort((a, b) => b.storedBytes - a.storedBytes).map(({ copy }) => copy)
}

/**
 * The volumes to delete so that the group fits the limit. Any that exceeds it alone goes first, because no other deletion could
 * help.
 */
function surplusOverLimit(group: readonly DataCopy[], limitBytes = Number.POSITIVE_INFINITY): readonly DataCopy[] {
  const surplus = group.filter(({ sizeBytes }) => sizeBytes > limitBytes)
  const fitting = group.filter(({ sizeBytes }) => sizeBytes <= limitBytes)
  let usedBytes = bytesOf(fitting)
  for (const copy of usedBytes > limitBytes ? inOrderOfEviction(fitting) : []) {
    if (usedBytes <= limitBytes) break
    surplus.push(copy)
    usedBytes -= copy.sizeBytes
  }
  return surplus
}

/** A global service has a slot on each node. */
function slotKeyOf({ names: [name = ''], node }: DataCopy): string {
  return withoutEngineName(name) + (slotOf(name) === 0 ? node : '')
}

/** The oldest among equals. */
function largestOf(group: readonly DataCopy[]): DataCopy {
  return group.reduce((largest, copy) => (copy.sizeBytes > largest.sizeBytes ? copy : largest))
}

function bytesOf(copies: readonly DataCopy[]): number {
  return sumBy(copies, ({ sizeBytes }) => sizeBytes)
}

function groupsOf(copies: readonly DataCopy[], keyOf: (copy: DataCopy) => unknown): readonly (readonly DataCopy[])[] {
  const groups = new Map<unknown, DataCopy[]>()
  for (const copy of copies) if (!groups.get(keyOf(copy))?.push(copy)) groups.set(keyOf(copy), [copy])
  return [...groups.values()]
}
