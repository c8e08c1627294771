/**
 * Disaster recovery uses the newest complete backup (a "run") by default. A newer backup that lacks one volume may still have
 * fresher data for the others, and these functions warn about that.
 */

import { isOneOf } from '../../base/errors.js'
import { listSome } from '../../base/text/list-some.js'
import { ageText } from '../../model/data/transfer.js'
import { type BackupManifest, labelOf } from '../backup/off-site/manifest.js'
import { type OpenedBackup, openRun } from '../backup/off-site/read-run.js'
import type { ObjectStore } from '../backup/off-site/target.js'

/** Like `openRun`, and also reads the manifests of the incomplete backups that it has passed over, newest first. */
export async function openWithNewer(target: ObjectStore, o: Parameters<typeof openRun>[1]): Promise<OpenedBackup> {
  const run = await openRun(target, o)
  const newer: BackupManifest[] = []
  for (const { name } of run.passedOver.filter(({ state }) => state === 'incomplete')) {
    // Backups mostly share their key, and deriving one is slow.
    const opening = openRun(target, { key: run.key, run: name, signal: o.signal }).catch(() =>
      openRun(target, { ...o, run: name }),
    )
    try {
      newer.push((await opening).manifest)
    } catch (error) {
      // A backup that cannot be read offers no data. It is still named as passed over.
      if (!isOneOf(error, ['ERR_SKEIN_NOT_FOUND', 'ERR_SKEIN_CORRUPT', 'ERR_SKEIN_LOCKED', 'ERR_SKEIN_PRECONDITION'])) throw error
    }
  }
  return { ...run, newer }
}

/** One warning for each backup that has the newest data of some volume. It names all of them. Pure. */
export function newerDataWarnings(
  restored: Pick<BackupManifest, 'startedAtMs'>,
  newer: readonly BackupManifest[],
): readonly string[] {
  const named = new Set<string>()
  return newer.flatMap(({ run, startedAtMs, volumes, missing }) => {
    const labels = volumes.map(labelOf).filter((label) => !named.has(label))
    for (const label of labels) named.add(label)
    if (labels.length === 0) return []
    const age = ageText(startedAtMs - restored.startedAtMs)
    return `the backup ${run} lacks only ${listSome(missing.map(labelOf))}, and has data that is ${age} newer for ${labels.join(', ')}; rebuild with --run ${run}, or afterwards run \`skein volume restore NAME --from URL --run ${run} --force\` in each volume's namespace`
  })
}
