/**
 * Implements `rebuild.restoreVolume` in the client: finds one volume or project path in an off-site backup (a "run"), and imports
 * it into the cluster. Loaded on first use.
 */

import { isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import { warnOfUnknownOptions } from '../../base/values/unknown-options.js'
import type { ClientDeps } from '../../control/client/calls.js'
import { warnerOf } from '../../model/call-warnings.js'
import { slotVolumeOf, withoutEngineName } from '../../model/data/slot-volume.js'
import { matchesSourceName, namedSourceOf, sourceOf, unscopedData } from '../../model/data/volume.js'
import { listOf } from '../../model/nodes/host-measures.js'
import { listenerOf } from '../../model/options.js'
import { defaultNamespace, inNamespace, namespaceOf } from '../../model/tenants/namespace.js'
import { sharedOptions } from '../../protocol/contract/call-options.js'
import type { RunSource } from '../../protocol/contract/data/off-site.js'
import type { ImportCall, VolumeTransfer } from '../../protocol/contract/data/transfers.js'
import { type BackupManifest, labelOf, type ManifestVolume, type SavedFiles } from '../backup/off-site/manifest.js'
import type { OpenedBackup } from '../backup/off-site/read-run.js'
import { openNewestWith } from './newest-with-volume.js'
import { archiveOf, importedAs, openSource, skippedBackupWarnings } from './open-source.js'
import { restoreFiles } from './restore-files.js'

export async function restoreVolume(
  deps: ClientDeps & { readonly namespace?: string | undefined },
  name: string,
  source: RunSource,
  o: ImportCall = {},
): Promise<VolumeTransfer> {
  const { cluster, call, clock, namespace: named } = deps
  warnOfUnknownOptions('rebuild.restoreVolume', o, ['to', 'force', 'wait', 'onProgress', 'onBytes', ...sharedOptions], {
    ignored: ['outsideLinks'],
  })
  const signal = o.signal ?? source.signal
  const namespace = named ?? (await call('access.self', {}, { signal })).key?.namespace ?? defaultNamespace
  const filesIn = ({ files = [] }: BackupManifest) => files.filter((each) => namespaceOf(each) === namespace)
  const warn = warnerOf(o, 'backup')
  const wanted = {
    cluster: (await call('status', {}, { signal })).cluster,
    holdsVolume: (manifest: BackupManifest) =>
      manifest.volumes.some((each) => namespaceOf(each) === namespace && isNamed(each, name)) ||
      filesIn(manifest).some(({ path }) => path === name),
    wasDeleted: ({ withoutData, skipped }: BackupManifest) =>
      withoutData
        .map(unscopedData)
        .some(
          (each) =>
            (each === name || matchesSourceName(each, name)) &&
            !skipped?.includes(labelOf({ ...inNamespace(namespace), name: each })),
        ),
    onOlder: (run: string) => warn(`${name} is restored from the backup ${run}, because it had no data during the newer ones`),
  }
  const run = await openSource('rebuild.restoreVolume', { ...source, signal }, clock, (target, opener) =>
    openNewestWith(target, opener, wanted),
  )
  const files = filesIn(run.manifest).find(({ path }) => path === name)
  if (files !== undefined) return await restorePath(deps, run, files, { ...o, ...listenerOf(o), signal })
  const { volumes, misplaced = [] } = run.manifest
  // A misplaced archive would put a database in the wrong directory, so it is used only if the user has named the backup.
  const offered = source.run === undefined ? volumes : [...volumes, ...misplaced]
  const [volume, holder] = findVolume({ ...run.manifest, volumes: offered }, namespace, name)
  for (const text of [...skippedBackupWarnings(run), ...holder.omissions]) warn(text)
  const lacking = run.manifest.missing.filter(({ binding }) => binding !== volume.binding).map(labelOf)
  if (lacking.length > 0) warn(`${name} is restored from the backup ${run.name}, which lacks ${listOf(lacking)}`)
  for (const each of filesIn(run.manifest).filter(({ services }) => services.some((own) => volume.services.includes(own))))
    await restoreAwaited(deps, run, each, { ...o, ...listenerOf(o), signal })
  const archive = archiveOf(run, holder, signal, warn)
  // Symlinks that point outside the volume are allowed, because the tasks created them.
  return await cluster.volumes.import(destinationOf(volume), archive, { ...o, ...listenerOf(o), signal, outsideLinks: true })
}

/** Restores project files that the volume's stack is waiting for. A failure never prevents the restore of the volume. */
async function restoreAwaited(deps: ClientDeps, run: OpenedBackup, files: SavedFiles, { to, signal, onWarning }: ImportCall) {
  try {
    await restoreFiles(deps, run, files, { to, isNamed: false, signal, warn: warnerOf({ onWarning }, 'files') })
  } catch (error) {
    // The volume may go into a cluster that lacks the stack.
    const isAbsent = isSkeinError(error, 'ERR_SKEIN_NOT_FOUND') && error.detail.kind === 'stack'
    if (!isAbsent) warnerOf({ onWarning }, 'backup')(`the project path ${files.path} is not restored: ${messageOf(error)}`)
  }
}

/** No transfer is recorded for project files, so the result only describes what was done. */
async function restorePath(deps: ClientDeps, run: OpenedBackup, files: SavedFiles, o: ImportCall): Promise<VolumeTransfer> {
  const [{ path, archive }, startedAt] = [files, new Date(deps.clock.wallMs())]
  skippedBackupWarnings(run).forEach(warnerOf(o, 'backup'))
  const { node, isWritten } = await restoreFiles(deps, run, files, {
    to: o.to,
    isNamed: true,
    signal: o.signal,
    warn: warnerOf(o, 'files'),
  })
  if (!isWritten) {
    const message = `${node} already has ${path}; project files are restored only where missing, so remove or rename it there first`
    throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind: 'volume', name: path })
  }
  const sizes = { copiedBytes: archive.sizeBytes, totalBytes: archive.sizeBytes }
  const ends = { ...inNamespace(files.namespace), from: node, to: node }
  return { id: run.name, kind: 'restore', volumes: [path], ...ends, phase: 'done', ...sizes, reason: '', startedAt }
}

/** The named entry, and the entry whose archive holds its data. Pure. */
export function findVolume(
  { run, volumes, missing, skipped }: Pick<BackupManifest, 'run' | 'volumes' | 'missing' | 'skipped'>,
  namespace: string,
  name: string,
): readonly [ManifestVolume, ManifestVolume] {
  const own = volumes.filter((each) => namespaceOf(each) === namespace)
  const named = own.filter((each) => isNamed(each, name))
  // Replicas that share a directory on one node have one archive, so there is nothing to choose.
  const [volume, ...others] = named.filter(({ heldBy }) => !named.some(({ binding }) => binding === heldBy))
  if (volume === undefined) {
    const available = listOf(own.map((each) => each.name)) || 'none'
    const label = labelOf({ ...inNamespace(namespace), name })
    const reason = skipped?.includes(label) ? 'it had the backup mode skip' : missing.find((each) => labelOf(each) === label)?.why
    const message = `the backup ${run} has no volume ${name} in namespace ${namespace}; ${reason ?? `it has ${available}`}. \`skein backups ls\` lists the other backups`
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'volume', ref: name })
  }
  if (others.length > 0) {
    const candidates = [volume, ...others].map((each) => each.name)
    const message = `the backup ${run} has ${name} for several slots; name one of ${listOf(candidates)}`
    throw new SkeinError('ERR_SKEIN_AMBIGUOUS', message, { kind: 'volume', ref: name, candidates })
  }
  const holder = volumes.find(({ binding }) => binding === volume.heldBy) ?? volume
  if (sourceOf(holder.binding) === sourceOf(volume.binding)) return [volume, holder]
  const message = `${name} is inside ${namedSourceOf(holder.name)}, which is restored as a whole; name ${holder.name}`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'volume', reason: 'not-applicable' })
}

/**
 * The data of an image's VOLUME goes into the volume that its replica has now, which need not be the one that was saved. A global
 * service has one on each node, and only the full name tells them apart.
 */
export function destinationOf(volume: ManifestVolume): string {
  const name = importedAs(volume)
  return slotVolumeOf(name)?.slot === 0 ? name : withoutEngineName(name)
}

function isNamed(volume: ManifestVolume, name: string): boolean {
  return [importedAs(volume), destinationOf(volume)].includes(name) || matchesSourceName(volume.binding, name)
}
