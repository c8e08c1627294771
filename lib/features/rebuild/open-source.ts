/** Opens the off-site backup (a "run") that a restore reads, and derives the volume archives and the warnings from it. */

import type { Clock } from '../../base/clock.js'
import { inNamespace } from '../../model/tenants/namespace.js'
import { rejectUnknownOptions } from '../../protocol/contract/call-options.js'
import type { RunSource } from '../../protocol/contract/data/off-site.js'
import { restoredArchive } from '../backup/command-archive.js'
import type { ManifestVolume, SavedFiles } from '../backup/off-site/manifest.js'
import { openTarget } from '../backup/off-site/open-target.js'
import type { OpenedBackup } from '../backup/off-site/read-run.js'
import type { BackupRunInfo } from '../backup/restored-tables.js'
import { newerDataWarnings, openWithNewer } from './newer-data.js'

/** @param call The public name, for messages. @throws {SkeinError} as `openRun` */
export async function openSource(call: string, source: RunSource, clock: Clock, open = openWithNewer): Promise<OpenedBackup> {
  rejectUnknownOptions(call, source, ['url', 's3', 'passphrase', 'run', 'signal'] satisfies (keyof RunSource)[])
  const { url, s3, ...rest } = source
  return await open(openTarget({ url, ...(s3 && { s3 }) }, clock), rest)
}

/** The tar archive that `volumes.import` takes. */
export function archiveOf(
  run: OpenedBackup,
  volume: ManifestVolume,
  signal: AbortSignal | undefined,
  onWarning?: (text: string) => void,
): AsyncIterable<Uint8Array> {
  return restoredArchive(run.volume(volume, signal), volume.sizeBytes, (file) =>
    onWarning?.(
      `the backup of ${volume.name} holds only ${file}, which replaces everything in the volume; skein does not load it into a database`,
    ),
  )
}

/**
 * The name that `volumes.import` takes in the volume's namespace. A volume left over from a removed namespace keeps its full
 * name.
 */
export function importedAs({ namespace, name, binding }: ManifestVolume): string {
  return namespace === undefined ? binding : name
}

export function skippedBackupWarnings({ name, passedOver }: OpenedBackup, use = 'restored'): readonly string[] {
  return passedOver.map((newer) => `the newer backup ${newer.name} is ${newer.state}, so ${name} is ${use}`)
}

/** What an operator should know before a new cluster is bootstrapped from the backup. */
export function warningsOf(run: OpenedBackup): readonly string[] {
  const { missing, leftOut, skipped = [], volumes } = run.manifest
  return [
    ...skippedBackupWarnings(run),
    ...newerDataWarnings(run.manifest, run.newer ?? []),
    ...missing.map(({ name, why }) => `the backup lacks ${name}, so any task that needs it will wait: ${why}`),
    ...leftOut.map(({ service, mount }) => `the backup does not hold ${mount} of ${service}`),
    ...skipped.map((name) => `${name} has the backup mode skip, so it starts empty`),
    ...new Set(volumes.flatMap(({ omissions }) => omissions)),
  ]
}

export function backupRunInfoOf({ name, manifest }: OpenedBackup, isRehearsal: boolean): BackupRunInfo {
  const volumes = manifest.volumes.map(({ binding, nodeName }) => ({ binding, nodeName }))
  const pathOf = ({ stack, namespace, path }: SavedFiles) => ({ stack, ...inNamespace(namespace), path })
  const [files, composeFiles] = [(manifest.files ?? []).map(pathOf), manifest.composeFiles?.map(pathOf)]
  return { run: name, isRehearsal, volumes, files, ...(composeFiles && { composeFiles }), withoutData: manifest.withoutData }
}
