/** Decides which runs go, and removes them. */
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

/** A writer puts its head again this often, also while it waits for a copy. */
export const heartbeatMs = 300_000
/** A run without a manifest is abandoned after this silence. It spans many heartbeats, so a slow writer keeps its run. */
const abandonedMs = 3_600_000
const dayMs = 86_400_000

/**
 * The cluster's runs that are no longer needed. Time alone pushes out no complete run; only newer complete runs do.
 * A pinned run neither goes nor takes another's place. Pure.
 * @param all Newest first.
 */
export function expiredRuns(all: readonly ListedBackup[], policy: RetentionPolicy): readonly ListedBackup[] {
  const { cluster, wallMs } = policy
  // A run from a clock that was far ahead must not pass for the newest.
  const own = all.filter((run) => run.cluster === cluster && run.startedAt.getTime() <= wallMs && !run.isPinned)
  const having = (...states: readonly ListedBackup['state'][]) => own.filter(({ state }) => states.includes(state))
  const [newest] = having('complete')
  const sinceComplete = having('incomplete').filter(({ name }) => name > (newest?.name ?? ''))
  // The target's clock may lag, so its newest object tells the time. A full target gets no new objects, so the lag is bounded.
  const nowMs = Math.min(
    wallMs,
    all.reduce((last, run) => Math.max(last, writtenAtMs(run)), wallMs - dayMs),
  )
  const retained = new Set([
    ...retainedRuns(having('complete'), policy),
    // A damaged run takes no other run's place. Most of its volumes may still be good.
    ...retainedRuns(having('complete', 'damaged'), policy),
    // These alone hold the recent data. One night's repeats, which may lack a further volume, must not push them all out.
    ...retainedRuns(sinceComplete, policy),
    ...having('unfinished').filter((run) => nowMs - writtenAtMs(run) < abandonedMs),
  ])
  return own.filter((run) => !retained.has(run) && !policy.needed?.includes(run.name))
}

/** The manifest goes first, so that a run that is half removed never looks complete. */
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
