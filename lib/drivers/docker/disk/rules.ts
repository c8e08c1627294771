/** Decides how often data is measured, when a disk is in danger, and which writers fill it. Pure. */
import type { Sizes } from './sizes.js'

const mebibyte = 1024 ** 2
/** Measurements take this share of the time, which leaves room for the leader's questions within 1% of a core. */
const measuringShare = 1 / 150

/**
 * The pause after each job, from the time that each took. Pauses in proportion to the square roots give the lowest mean age, so
 * one huge volume does not make all sizes old.
 */
export function pausesAfter(costsMs: readonly number[]): readonly number[] {
  const roots = costsMs.map(Math.sqrt)
  const sum = roots.reduce((total, root) => total + root, 0)
  return roots.map((root) => (root * sum) / measuringShare)
}

export interface Room {
  readonly freeBytes: number
  readonly totalBytes: number
}

/** What tenants must leave free. A manager may need a log segment and a snapshot at once, and transfers stop at half of it. */
export function floorOf({ totalBytes }: Room): number {
  return Math.min(512 * mebibyte, totalBytes / 8)
}

/** With more room, the guard measures nothing. The fastest disks need seconds to fill this much. */
export function isRoomy(room: Room): boolean {
  return room.freeBytes > 16 * floorOf(room)
}

export interface Sample extends Room {
  readonly atMs: number
  readonly sizes: Sizes
}

/** The steps shrink with the room. So a steady disk costs nothing, and a filling one is measured ever more often. */
export function isSampleDue(last: Room, { freeBytes }: Room): boolean {
  return Math.abs(last.freeBytes - freeBytes) >= Math.max(mebibyte, last.freeBytes / 8)
}

/** A measurement and a kill take about this long, so a fast writer is stopped above the floor. */
const reactionMs = 2_000

/** The writers to stop. Nobody is stopped for what the host or `default` writes, or for being large without growing. */
export function fillersAmong<Writer extends { readonly sources: readonly string[] }>(
  writers: readonly Writer[],
  last: Sample,
  now: Sample,
): readonly Writer[] {
  const [floor, lostBytes] = [floorOf(now), last.freeBytes - now.freeBytes]
  const aheadBytes = Math.min(floor, (lostBytes * reactionMs) / Math.max(1, now.atMs - last.atMs))
  if (lostBytes <= 0 || now.freeBytes - aheadBytes >= floor) return []
  const grown = (source: string): number =>
    Math.max(0, (now.sizes.get(source) ?? 0) - (last.sizes.get(source) ?? Number.POSITIVE_INFINITY))
  const growthOf = (sources: readonly string[]): number => [...new Set(sources)].reduce((sum, source) => sum + grown(source), 0)
  if (growthOf(writers.flatMap(({ sources }) => sources)) < lostBytes / 3) return []
  const most = Math.max(...writers.map(({ sources }) => growthOf(sources)))
  return writers.filter(({ sources }) => growthOf(sources) >= most / 2)
}

/** The free bytes at which a service may write again that was stopped with this room left. */
export function resumeBytesAfter(room: Room): number {
  const floor = floorOf(room)
  return Math.min(2 * floor, Math.max(floor, room.freeBytes)) + floor / 2
}
