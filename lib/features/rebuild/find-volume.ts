/** Finds a volume in the manifest of an off-site backup by the name that a user gives. Pure. */

import { SkeinError } from '../../base/errors.js'
import { listSome } from '../../base/text/list-some.js'
import { slotVolumeOf, withoutEngineName } from '../../model/data/slot-volume.js'
import { matchesSourceName, namedSourceOf, sourceOf } from '../../model/data/volume.js'
import { inNamespace, namespaceOf } from '../../model/tenants/namespace.js'
import { type BackupManifest, labelOf, type ManifestVolume } from '../backup/off-site/manifest.js'
import { importedAs } from './open-source.js'

/** The named entry, and the entry whose archive holds its data. */
export function findSavedVolume(
  { run, volumes, missing, skipped }: Pick<BackupManifest, 'run' | 'volumes' | 'missing' | 'skipped'>,
  namespace: string,
  name: string,
): readonly [ManifestVolume, ManifestVolume] {
  const own = volumes.filter((each) => namespaceOf(each) === namespace)
  const named = own.filter((each) => isNamed(each, name))
  // Replicas that share a directory on one node have one archive, so there is nothing to choose.
  const [volume, ...others] = named.filter(({ heldBy }) => !named.some(({ binding }) => binding === heldBy))
  if (volume === undefined) {
    const available = listSome(own.map((each) => each.name)) || 'none'
    const label = labelOf({ ...inNamespace(namespace), name })
    const reason = skipped?.includes(label) ? 'it had the backup mode skip' : missing.find((each) => labelOf(each) === label)?.why
    const message = `the backup ${run} has no volume ${name} in namespace ${namespace}; ${reason ?? `it has ${available}`}. \`skein backups ls\` lists the other backups`
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'volume', ref: name })
  }
  if (others.length > 0) {
    const candidates = [volume, ...others].map((each) => each.name)
    const message = `the backup ${run} has ${name} for several slots; name one of ${listSome(candidates)}`
    throw new SkeinError('ERR_SKEIN_AMBIGUOUS', message, { kind: 'volume', ref: name, candidates })
  }
  return [volume, volumes.find(({ binding }) => binding === volume.heldBy) ?? volume]
}

/** Like `findSavedVolume`, for a restore, which writes a whole archive. */
export function findVolume(
  ...[manifest, namespace, name]: Parameters<typeof findSavedVolume>
): ReturnType<typeof findSavedVolume> {
  const [volume, holder] = findSavedVolume(manifest, namespace, name)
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

export function isNamed(volume: ManifestVolume, name: string): boolean {
  return [importedAs(volume), destinationOf(volume)].includes(name) || matchesSourceName(volume.binding, name)
}
