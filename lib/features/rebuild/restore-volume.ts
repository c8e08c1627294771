/** Imports one volume of a run. Loaded on first use. */

import { SkeinError } from '../../base/errors.js'
import type { ClientWorld } from '../../control/client/calls.js'
import { isCalled, namedSourceOf, sourceOf } from '../../model/data/volume.js'
import { listOf } from '../../model/nodes/host-measures.js'
import { defaultNamespace, inNamespace, namespaceOf } from '../../model/tenants/namespace.js'
import type { RunSource } from '../../protocol/contract/data/off-site.js'
import type { ImportCall, VolumeTransfer } from '../../protocol/contract/data/transfers.js'
import { labelOf, type Manifest, type RunVolume } from '../backup/off-site/manifest.js'
import { openNewestWith } from './newest-with-volume.js'
import { archiveOf, importedAs, openSource, passedOverWords } from './open-source.js'

export async function restoreVolume(
  { cluster, call, clock, namespace: named }: ClientWorld & { readonly namespace?: string | undefined },
  name: string,
  source: RunSource,
  o: ImportCall = {},
): Promise<VolumeTransfer> {
  const signal = o.signal ?? source.signal
  const namespace = named ?? (await call('access.self', {}, { signal })).key?.namespace ?? defaultNamespace
  const wanted = {
    cluster: (await call('status', {}, { signal })).cluster,
    holdsVolume: ({ volumes }: Manifest) => volumes.some((each) => namespaceOf(each) === namespace && isNamed(each, name)),
  }
  const run = await openSource('rebuild.restoreVolume', { ...source, signal }, clock, (target, opener) =>
    openNewestWith(target, opener, wanted),
  )
  const { volumes, misplaced = [] } = run.manifest
  const offered = source.run === undefined ? volumes : [...volumes, ...misplaced]
  const [volume, holder] = findVolume({ ...run.manifest, volumes: offered }, namespace, name)
  for (const text of [...passedOverWords(run), ...holder.omissions]) o.onWarning?.(text)
  const lacking = run.manifest.missing.filter(({ binding }) => binding !== volume.binding).map(labelOf)
  if (lacking.length > 0) o.onWarning?.(`${name} is restored from the backup ${run.name}, which lacks ${listOf(lacking)}`)
  const archive = archiveOf(run, holder, signal, o.onWarning)
  // The tasks made these links themselves.
  return await cluster.volumes.import(importedAs(volume), archive, { ...o, signal, outsideLinks: true })
}

/** The named entry, and the entry whose archive holds its data. Pure. */
export function findVolume(
  { run, volumes, missing, skipped }: Pick<Manifest, 'run' | 'volumes' | 'missing' | 'skipped'>,
  namespace: string,
  name: string,
): readonly [RunVolume, RunVolume] {
  const own = volumes.filter((each) => namespaceOf(each) === namespace)
  const [volume, ...others] = own.filter((each) => isNamed(each, name))
  if (volume === undefined) {
    const held = listOf(own.map((each) => each.name)) || 'none'
    const label = labelOf({ ...inNamespace(namespace), name })
    const why = skipped?.includes(label) ? 'it had the backup mode skip' : missing.find((each) => labelOf(each) === label)?.why
    const words = `the backup ${run} has no volume ${name} in namespace ${namespace}; ${why ?? `it has ${held}`}. \`skein backups ls\` lists the other backups`
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', words, { kind: 'volume', ref: name })
  }
  if (others.length > 0) {
    const candidates = [volume, ...others].map((each) => each.name)
    const words = `the backup ${run} has ${name} for several slots; name one of ${listOf(candidates)}`
    throw new SkeinError('ERR_SKEIN_AMBIGUOUS', words, { kind: 'volume', ref: name, candidates })
  }
  const holder = volumes.find(({ binding }) => binding === volume.heldBy) ?? volume
  if (sourceOf(holder.binding) === sourceOf(volume.binding)) return [volume, holder]
  const words = `${name} is inside ${namedSourceOf(holder.name)}, which is restored as a whole; name ${holder.name}`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', words, { what: 'volume', reason: 'not-applicable' })
}

function isNamed(volume: RunVolume, name: string): boolean {
  return importedAs(volume) === name || isCalled(volume.binding, name)
}
