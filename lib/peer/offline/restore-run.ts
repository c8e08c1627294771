/**
 * Creates the data directory of a new cluster's first manager from an off-site backup (a "run"). A marker file records the
 * restore, so that a repeated call does nothing and an interrupted one starts again.
 */

import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { SkeinError } from '../../base/errors.js'
import { writeFileAtomic } from '../../base/storage/atomic-file.js'
import { systemClock } from '../../base/system.js'
import { warnOfUnknownOptions } from '../../base/values/unknown-options.js'
import { rejectNonBooleans } from '../../control/client/workflow.js'
import { backupRunInfoOf, openSource, warningsOf } from '../../features/rebuild/open-source.js'
import { warnerOf } from '../../model/call-warnings.js'
import { rejectUnknownOptions } from '../../model/options.js'
import { preservingOwner } from '../directory/owner.js'
import { openStateDir, readIdentity, stateDirAt } from '../directory/state-dir.js'
import { founderFileNames, rejectRunning, rejectUsedDir } from './founder-dir.js'
import { bootstrapFromBackup, checkedFounder, type RestoredCluster, type RestoreRunOptions } from './restore.js'
import { differenceOf, type RunFounding, type RunRequest, restoreMarkerFile } from './restore-marker.js'

interface RestoreMarker extends RunRequest {
  /** The id of the new cluster. Absent until the directory is complete. */
  readonly cluster?: string
}

export async function restoreRun(options: RestoreRunOptions): Promise<RestoredCluster | undefined> {
  const { dir, name, rehearse: isRehearsal = false, skipCompletedJobs, onWarning: _, ...source } = options
  rejectNonBooleans('restoreRun', { rehearse: isRehearsal, skipCompletedJobs })
  const founder = checkedFounder(dir, name)
  const known = ['url', 's3', 'passphrase', 'run', 'dir', 'name', 'rehearse', 'skipCompletedJobs', 'signal', 'onWarning'] as const
  if (await isAlreadyRestored(dir, { ...source, isRehearsal, skipCompletedJobs })) {
    warnOfUnknownOptions('restoreRun', options, known)
    return undefined
  }
  rejectUnknownOptions('restoreRun', options, known)
  const run = await openSource('restoreRun', source, systemClock)
  const warn = warnerOf(options, 'backup')
  for (const text of warningsOf(run)) warn(text)
  const restored = await bootstrapFromOffsiteBackup(run.state(source.signal), {
    ...founder,
    url: source.url,
    key: run.key.key,
    facts: backupRunInfoOf(run, isRehearsal),
    skipCompletedJobs,
  })
  for (const text of restored.warnings ?? []) warn(text)
  return restored
}

/**
 * Writes the directory and its marker. Call `isAlreadyRestored` first.
 * @param state The part of the backup that contains the cluster state.
 */
export async function bootstrapFromOffsiteBackup(
  state: AsyncIterable<Uint8Array>,
  founding: RunFounding,
): Promise<RestoredCluster> {
  const { dir, name, url, key, facts, skipCompletedJobs } = founding
  const file = join(dir, restoreMarkerFile)
  const marker = { url, run: facts.run, isRehearsal: facts.isRehearsal, skipCompletedJobs }
  await openStateDir(dir)
  await preservingOwner(dir, () => writeFileAtomic(file, JSON.stringify(marker)))
  const founder = { dir, name, keyOf: async () => key, run: facts, skipCompletedJobs }
  const restored = await bootstrapFromBackup(state, `the backup ${facts.run}`, founder).catch(async (error: unknown) => {
    await rm(file, { force: true })
    throw error
  })
  await preservingOwner(dir, () => writeFileAtomic(file, JSON.stringify({ ...marker, cluster: restored.cluster })))
  return restored
}

/**
 * True if an earlier call has completed the same restore. Otherwise removes what an interrupted call has left.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION if the directory holds anything else
 */
export async function isAlreadyRestored(dir: string, requested: RunRequest): Promise<boolean> {
  // A marker that cannot be read proves nothing, so the directory then has to be empty.
  const marker = await readFile(join(dir, restoreMarkerFile), 'utf8')
    .then((text) => JSON.parse(text) as RestoreMarker)
    .catch(() => undefined)
  const identity = marker && (await readIdentity(stateDirAt(dir)))
  if (marker !== undefined && identity !== undefined && identity.cluster === (marker.cluster ?? identity.cluster)) {
    const difference = differenceOf(marker, requested)
    if (difference === undefined) return true
    const message = `dir ${dir}: its cluster was restored ${difference}; start it without --restore, or restore into a new directory. Nothing in it was changed`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'directory is not empty', reason: 'not-empty' })
  }
  if (marker !== undefined && marker.cluster === undefined) {
    await rejectRunning(dir)
    for (const name of founderFileNames) await rm(join(dir, name), { recursive: true, force: true })
  }
  await rejectUsedDir(dir)
  return false
}
