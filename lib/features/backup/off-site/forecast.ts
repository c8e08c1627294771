/**
 * Predicts when the schedule's retention rules will delete a manual backup, and which older backups it displaces, by simulating
 * the next scheduled backups. Pure.
 */
import { nextCronMs } from '../../../model/apps/cron.js'
import type { BackupRun, BackupSchedule } from '../../../protocol/contract/data/off-site.js'
import { type ListedBackup, runName } from './layout.js'
import { expiredRuns } from './retention.js'

/** Enough for hourly backups under the default rules. */
const backupsAheadMax = 700

/** @param listed Newest first. */
export function retentionOf(
  listed: readonly ListedBackup[],
  { name, cluster, startedAt }: Pick<ListedBackup, 'name' | 'cluster' | 'startedAt'>,
  { cron, keep, timezone }: Pick<BackupSchedule, 'cron' | 'keep' | 'timezone'>,
): NonNullable<BackupRun['retention']> {
  const future: ListedBackup[] = []
  let atMs = nextCronMs(cron, timezone, startedAt.getTime())
  for (; atMs !== undefined && future.length < backupsAheadMax; atMs = nextCronMs(cron, timezone, atMs))
    future.push(scheduledRun(cluster, atMs))
  const expiredAfter = (count: number, runs = listed): readonly string[] => {
    const wallMs = (future[count - 1]?.startedAt ?? startedAt).getTime()
    return expiredRuns([...future.slice(0, count).reverse(), ...runs], { cluster, keep, timezone, wallMs }).map((run) => run.name)
  }
  const expiredAnyway = expiredAfter(
    1,
    listed.filter((run) => run.name !== name),
  )
  const displaces = expiredAfter(1).filter((other) => other !== name && !expiredAnyway.includes(other))
  // An expired backup stays expired, so a binary search finds the first scheduled one that deletes it.
  let [low, high] = [0, future.length]
  while (low < high) {
    const middle = Math.floor((low + high) / 2)
    if (expiredAfter(middle + 1).includes(name)) high = middle
    else low = middle + 1
  }
  const expiresAt = future[low]?.startedAt
  return { displaces, ...(expiresAt && { expiresAt }) }
}

function scheduledRun(cluster: string, atMs: number): ListedBackup {
  const name = runName(atMs, cluster, '000000')
  return { name, cluster, startedAt: new Date(atMs), sizeBytes: 0, state: 'complete', objects: new Map(), manifest: undefined }
}
