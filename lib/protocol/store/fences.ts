/**
 * Computes fencing tokens (fences), the increasing numbers by which a database can reject writes from a lock's former holder. A
 * fence is the log index of the command that granted it, plus a base that is raised whenever part of the log may have been lost.
 */
import type { StoreDraft } from './draft.js'

/** More than any log's entries per millisecond. Fences stay below 2^53 until the year 2248. */
const fencesPerMs = 1_024
/** The minimum increase of the base, in case the clock is behind. Covers 49 days of lost entries at 1,000 writes a second. */
const leastJump = 2 ** 32

export function fenceOf({ tables, version }: StoreDraft): number {
  return (tables.counters.fenceBase ?? 0) + version
}

/**
 * The base after a recovery, a restore, or a bootstrap without data directories. Using the time orders clusters that start from
 * the same old state.
 */
export function raisedFenceBase(base: number | undefined, wallMs: number): number {
  return Math.max((base ?? 0) + leastJump, Math.ceil(wallMs) * fencesPerMs)
}
