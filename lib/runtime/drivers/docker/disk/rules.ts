/**
 * The rules by which a node protects its engine's disk: how often to measure, when free space is too low, and which containers to
 * kill. A "writer" is a container of a tenant (a namespace other than `default`), its "sources" are the volumes, paths and layer
 * that it can write, and a "filler" is a writer that is filling the disk. Pure.
 */

import { sumBy } from '../../../../base/values/sum.js'
import type { DataSizes } from './sizes.js'

const mebibyte = 1024 ** 2
/** Measurements take this fraction of the time, so that together with the leader's requests they stay within 1% of a core. */
const measuringShare = 1 / 150

/**
 * The pause after each measuring job, given the time that each took. Pauses in proportion to the square roots give the lowest
 * mean age, so one huge volume does not make all sizes stale.
 */
export function pausesAfter(costsMs: readonly number[]): readonly number[] {
  const roots = costsMs.map(Math.sqrt)
  const sum = roots.reduce((total, root) => total + root, 0)
  return roots.map((root) => (root * sum) / measuringShare)
}

export interface DiskSpace {
  readonly freeBytes: number
  readonly totalBytes: number
}

/** What tenants must leave free. A manager may need a log segment and a snapshot at once, and transfers stop at half of it. */
export function floorOf({ totalBytes }: DiskSpace): number {
  return Math.min(512 * mebibyte, totalBytes / 8)
}

/** With more space, the guard measures nothing. The fastest disks need seconds to fill this much. */
export function hasAmpleSpace(space: DiskSpace): boolean {
  return space.freeBytes > 16 * floorOf(space)
}

/**
 * Below this much free space, retired volumes (those that replicas no longer use) are deleted. Above it, no task is killed or
 * kept waiting.
 */
export function isUnderPressure(space: DiskSpace): boolean {
  return space.freeBytes < 2.5 * floorOf(space)
}

export interface DiskSample extends DiskSpace {
  readonly atMs: number
  readonly sizes: DataSizes
}

/**
 * True once the free space has changed by an eighth, and at least 1 MiB. So a steady disk costs nothing, and a filling one is
 * measured more and more often.
 */
export function isSampleDue(last: DiskSpace, { freeBytes }: DiskSpace): boolean {
  return Math.abs(last.freeBytes - freeBytes) >= Math.max(mebibyte, last.freeBytes / 8)
}

/** A measurement and a kill take about this long, so a fast writer is stopped above the floor. */
const reactionMs = 2_000

export interface DiskFillers<Writer> {
  readonly fillers: readonly Writer[]
  /** By source, its growth in the unbroken run of samples in which its writers took most of the lost space. */
  readonly taken: DataSizes
}

/**
 * Finds the fillers by comparing two samples. A filler has recently consumed more space than is about to be left. So no task is
 * killed for being large, or for ordinary growth on a disk that another has filled.
 */
export function blameAmong<Writer extends { readonly sources: readonly string[] }>(
  writers: readonly Writer[],
  last: DiskSample,
  now: DiskSample,
  takenBefore: DataSizes,
): DiskFillers<Writer> {
  const [floor, lostBytes] = [floorOf(now), last.freeBytes - now.freeBytes]
  const grown = (source: string): number =>
    Math.max(0, (now.sizes.get(source) ?? 0) - (last.sizes.get(source) ?? Number.POSITIVE_INFINITY))
  // Blame nobody unless the writers' growth explains at least a third of the lost space.
  if (lostBytes <= 0 || sumOf(writers, grown) < lostBytes / 3) return { fillers: [], taken: new Map() }
  const most = Math.max(...writers.map((writer) => sumOf([writer], grown)))
  const suspects = writers.filter((writer) => sumOf([writer], grown) >= most / 2)
  const takenBy = (source: string): number => (takenBefore.get(source) ?? 0) + grown(source)
  // The space that would be lost at the present rate before a kill takes effect.
  const aheadBytes = (lostBytes * reactionMs) / Math.max(1, now.atMs - last.atMs)
  const isFiller = (writer: Writer): boolean => {
    const limitBytes = Math.min(floor, sumOf([writer], takenBy))
    // A short burst says little about the next seconds, so it is expected to repeat at most once.
    return now.freeBytes - Math.min(limitBytes, aheadBytes) < limitBytes
  }
  const taken = new Map(suspects.flatMap(({ sources }) => sources.map((source) => [source, takenBy(source)])))
  return { fillers: suspects.filter(isFiller), taken }
}

/** A shared source counts once. */
function sumOf(writers: readonly { readonly sources: readonly string[] }[], bytesOf: (source: string) => number): number {
  return sumBy(new Set(writers.flatMap(({ sources }) => sources)), bytesOf)
}

/** The free bytes at which a service may start again, given the space that was left when it was stopped. */
export function resumeBytesAfter(space: DiskSpace): number {
  const floor = floorOf(space)
  return Math.min(2 * floor, Math.max(floor, space.freeBytes)) + floor / 2
}
