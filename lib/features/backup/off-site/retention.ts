/**
 * Retention of off-site backups ("runs"): decides which have expired, deletes them, and pins those that must stay. An incomplete
 * backup lacks a volume; an unfinished one has no manifest yet.
 */

import { dayMs } from '../../../base/clock.js'
import { SkeinError } from '../../../base/errors.js'
import { offsetMs } from '../../../model/apps/cron-gap.js'
import type { Retention } from '../../../model/data/off-site.js'
import { keyOf, type ListedBackup, pinnedName } from './layout.js'
import { listRuns, objectsIn } from './read-run.js'
import type { ObjectStore } from './target.js'

export interface RetentionPolicy {
  readonly cluster: string
  readonly keep: Retention
  readonly timezone: string
  readonly wallMs: number
  /** The names of runs that stay whatever their age, because they hold data that newer runs lack. */
  readonly needed?: readonly string[]
}

/** A backup in progress uploads its header again this often, even while it waits for a volume snapshot. */
export const heartbeatMs = 300_000
/**
 * A backup without a manifest counts as abandoned after this long without a write. It spans many heartbeats, so a slow backup is
 * not deleted.
 */
const abandonedMs = 3_600_000

/**
 * The cluster's backups that are no longer needed. A complete backup never expires through age alone; only newer complete backups
 * displace it. A pinned backup never expires, and does not count towards the limits. Pure.
 * @param all Newest first.
 */
export function expiredRuns(all: readonly ListedBackup[], policy: RetentionPolicy): readonly ListedBackup[] {
  const { cluster, wallMs } = policy
  // A backup dated in the future by a wrong clock must not count as the newest.
  const own = all.filter((run) => run.cluster === cluster && run.startedAt.getTime() <= wallMs && !run.isPinned)
  const having = (...states: readonly ListedBackup['state'][]) => own.filter(({ state }) => states.includes(state))
  const [newest] = having('complete')
  const sinceComplete = having('incomplete').filter(({ name }) => name > (newest?.name ?? ''))
  // The target's clock may lag, so the time is taken from its newest object. A full target gets no new objects, so the assumed
  // lag is capped at one day.
  const nowMs = Math.min(
    wallMs,
    all.reduce((last, run) => Math.max(last, writtenAtMs(run)), wallMs - dayMs),
  )
  const retained = new Set([
    ...retainedRuns(having('complete'), policy),
    // A damaged backup displaces no complete one. It is kept too, because most of its volumes may still be good.
    ...retainedRuns(having('complete', 'damaged'), policy),
    // Only these incomplete backups hold the recent data. One night's retries, which may lack a further volume, must not displace
    // them all.
    ...retainedRuns(sinceComplete, policy),
    ...having('unfinished').filter((run) => nowMs - writtenAtMs(run) < abandonedMs),
  ])
  return own.filter((run) => !retained.has(run) && !policy.needed?.includes(run.name))
}

/** Deletes the manifest first, so that a partly deleted backup never looks complete. */
export async function removeRun(target: ObjectStore, run: string, signal: AbortSignal): Promise<void> {
  const objects = [...(await objectsIn(target, run, signal))]
  const isManifest = ([name]: (typeof objects)[number]): number => Number(name.startsWith('manifest'))
  for (const [, { key }] of objects.sort((a, b) => isManifest(b) - isManifest(a))) await target.delete(key, signal)
}

/** @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_STORAGE */
export async function pinRun(
  target: ObjectStore,
  run: string,
  o: { readonly isPinned: boolean; readonly signal: AbortSignal },
): Promise<void> {
  const rejectMissing = async (): Promise<void> => {
    if ((await listRuns(target, o.signal)).some(({ name, manifest }) => name === run && manifest !== undefined)) return
    const message = `backup ${run}: the schedule's target has no finished backup of this name; see skein backups ls`
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'run', ref: run })
  }
  await rejectMissing()
  if (!o.isPinned) return await target.delete(keyOf(run, pinnedName), o.signal)
  await target.put(keyOf(run, pinnedName), [], o.signal)
  // Retention may have begun to remove it meanwhile.
  await rejectMissing()
}

function retainedRuns(runs: readonly ListedBackup[], { keep, timezone }: RetentionPolicy): readonly ListedBackup[] {
  const days = runs.map(({ startedAt }) => Math.floor((startedAt.getTime() + offsetMs(timezone, startedAt.getTime())) / dayMs))
  // Day 0 was a Thursday.
  const weeks = days.map((day) => Math.floor((day + 3) / 7))
  const newestOf = (periods: readonly number[]) => runs.filter((_, at) => periods[at] !== periods[at - 1])
  return [...runs.slice(0, keep.last), ...newestOf(days).slice(0, keep.daily), ...newestOf(weeks).slice(0, keep.weekly)]
}

function writtenAtMs({ objects }: ListedBackup): number {
  return [...objects.values()].reduce((last, { modifiedAtMs }) => Math.max(last, modifiedAtMs), 0)
}
