/** Chooses the off-site backup (a "run") from which a single volume is restored. */

import { isOneOf } from '../../base/errors.js'
import { damagedName } from '../backup/off-site/layout.js'
import type { BackupManifest } from '../backup/off-site/manifest.js'
import { listRuns, type OpenedBackup, openRun } from '../backup/off-site/read-run.js'
import type { ObjectStore } from '../backup/off-site/target.js'

interface Wanted {
  /** The id of the cluster that gets the volume. */
  readonly cluster: string
  holdsVolume(manifest: BackupManifest): boolean
  /** The cluster knew the volume at that time, but it had no data. */
  wasDeleted?(manifest: BackupManifest): boolean
  /** Called if the volume comes from a backup before the newest complete one. */
  onOlder?(run: string): void
}

const unreadable = ['ERR_SKEIN_NOT_FOUND', 'ERR_SKEIN_CORRUPT', 'ERR_SKEIN_LOCKED'] as const

/**
 * Like `openRun`, but prefers a newer incomplete backup that holds the volume. That backup must come from this cluster or from the
 * complete backup's cluster, because an unrelated cluster on the same target may have a volume of the same name.
 * @throws {SkeinError} as `openRun`
 */
export async function openNewestWith(
  target: ObjectStore,
  o: Parameters<typeof openRun>[1],
  wanted: Wanted,
): Promise<OpenedBackup> {
  const defaultBackup = openRun(target, o)
  if (o.run !== undefined) return await defaultBackup
  const complete = await ifReadable(defaultBackup)
  const all = await listRuns(target, o.signal)
  const isShared = new Set(all.map(({ cluster }) => cluster)).size > 1
  const runs = all.filter(({ cluster }) => !isShared || cluster === wanted.cluster || cluster === complete?.manifest.cluster)
  for (const [at, { name, state, objects }] of runs.entries()) {
    if (state === 'complete' || state === 'damaged') break
    if (state !== 'incomplete' || objects.has(damagedName)) continue
    const run = await ifReadable(openRun(target, { ...o, run: name }))
    if (run !== undefined && wanted.holdsVolume(run.manifest)) return { ...run, passedOver: runs.slice(0, at) }
  }
  if (complete === undefined || wanted.holdsVolume(complete.manifest) || !wanted.wasDeleted?.(complete.manifest))
    return await defaultBackup
  for (const { name } of runs.filter((each) => each.name < complete.name && each.manifest && !each.objects.has(damagedName))) {
    const run = await ifReadable(openRun(target, { ...o, run: name }))
    if (run === undefined || !wanted.holdsVolume(run.manifest)) continue
    wanted.onOlder?.(name)
    return run
  }
  return complete
}

function ifReadable(opening: Promise<OpenedBackup>): Promise<OpenedBackup | undefined> {
  return opening.catch((error: unknown) => {
    if (!isOneOf(error, unreadable)) throw error
    return undefined
  })
}
