/**
 * Implements `rebuild.restoreVolume` in the client: finds one volume or project path in an off-site backup (a "run"), and imports
 * it into the cluster. Loaded on first use.
 */

import { SkeinError } from '../../base/errors.js'
import { listSome } from '../../base/text/list-some.js'
import { warnOfUnknownOptions } from '../../base/values/unknown-options.js'
import type { ClientDeps } from '../../control/client/calls.js'
import { warnerOf } from '../../model/call-warnings.js'
import { volumeNameForm } from '../../model/data/mount.js'
import { matchesSourceName, unscopedData } from '../../model/data/volume.js'
import { invalidOption, listenerOf } from '../../model/options.js'
import { defaultNamespace, inNamespace, namespaceOf } from '../../model/tenants/namespace.js'
import { sharedOptions } from '../../protocol/contract/call-options.js'
import type { RunSource } from '../../protocol/contract/data/off-site.js'
import type { RestoreVolumeOptions } from '../../protocol/contract/data/rebuild.js'
import type { ImportCall, VolumeTransfer } from '../../protocol/contract/data/transfers.js'
import { type BackupManifest, labelOf, type SavedFiles, savedPathsOf } from '../backup/off-site/manifest.js'
import type { OpenedBackup } from '../backup/off-site/read-run.js'
import { destinationOf, findVolume, isNamed } from './find-volume.js'
import { openNewestWith } from './newest-with-volume.js'
import { archiveOf, openSource, skippedBackupWarnings } from './open-source.js'
import { restoreAwaited, restoreFiles } from './restore-files.js'

export async function restoreVolume(
  deps: ClientDeps & { readonly namespace?: string | undefined },
  name: string,
  source: RunSource,
  options: RestoreVolumeOptions = {},
): Promise<VolumeTransfer> {
  const { cluster, call, clock, namespace: named } = deps
  warnOfUnknownOptions(
    'rebuild.restoreVolume',
    options,
    ['as', 'to', 'force', 'wait', 'onProgress', 'onBytes', ...sharedOptions],
    {
      ignored: ['outsideLinks'],
    },
  )
  const { as: _, ...o } = options
  const newName = options.as
  const signal = o.signal ?? source.signal
  if (newName !== undefined) await rejectUsedName(deps, newName, { ...o, signal })
  const namespace = named ?? (await call('access.self', {}, { signal })).key?.namespace ?? defaultNamespace
  const filesIn = (manifest: BackupManifest) => savedPathsOf(manifest).filter((each) => namespaceOf(each) === namespace)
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
  if (files !== undefined && newName !== undefined)
    throw invalidOption('as', `as: ${name} is a project path, not a volume; fetch it with \`skein backups get\``, newName)
  if (files !== undefined) return await restorePath(deps, run, files, { ...o, ...listenerOf(o), signal })
  const { volumes, misplaced = [] } = run.manifest
  // A misplaced archive would put a database in the wrong directory, so it is used only if the user has named the backup.
  const offered = source.run === undefined ? volumes : [...volumes, ...misplaced]
  const [volume, holder] = findVolume({ ...run.manifest, volumes: offered }, namespace, name)
  for (const text of [...skippedBackupWarnings(run), ...holder.omissions]) warn(text)
  const lacking = run.manifest.missing.filter(({ binding }) => binding !== volume.binding).map(labelOf)
  if (lacking.length > 0) warn(`${name} is restored from the backup ${run.name}, which lacks ${listSome(lacking)}`)
  const isOfItsStack = (each: SavedFiles): boolean =>
    namespaceOf(each) === namespace && each.services.some((own) => volume.services.includes(own))
  if (newName === undefined) await restoreAwaited(deps, run, isOfItsStack, { ...o, ...listenerOf(o), signal })
  const archive = archiveOf(run, holder, signal, warn)
  // Symlinks that point outside the volume are allowed, because the tasks created them.
  return await cluster.volumes.import(newName ?? destinationOf(volume), archive, {
    ...o,
    ...listenerOf(o),
    signal,
    outsideLinks: true,
  })
}

/**
 * An import would fill an empty volume, or one whose node is down, and would restart its tasks. The import itself refuses a volume
 * that another program has created on the node.
 */
async function rejectUsedName({ cluster }: ClientDeps, name: string, { force, signal }: ImportCall): Promise<void> {
  if (typeof name !== 'string' || !volumeNameForm.test(name))
    throw invalidOption('as', 'as: expected a volume name of 2 to 255 letters, digits, -, _ and .', name)
  if (force) throw invalidOption('force', 'force: a restore under another name never replaces data', force)
  const [volumes, services] = await Promise.all([cluster.volumes.list({ signal }), cluster.services.list({}, { signal })])
  const user = services.items.find(({ spec }) => spec.task.mounts?.some((each) => each.type === 'volume' && each.source === name))
  if (user === undefined && !volumes.items.some((each) => each.name === name)) return
  const message = `the name ${name} is in use${user === undefined ? '' : ` by the service ${user.name}`}; choose another`
  throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind: 'volume', name })
}

/** No transfer is recorded for project files, so the result only describes what was done. */
async function restorePath(deps: ClientDeps, run: OpenedBackup, files: SavedFiles, o: ImportCall): Promise<VolumeTransfer> {
  const { path, archive } = files
  const startedAt = new Date(deps.clock.wallMs())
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
