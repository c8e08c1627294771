/**
 * Lists the mounts whose data off-site backups do not include, each with the reason and a remedy (`cure`). Backups include data
 * that is "bound": the cluster has a record (a binding) of which node has it. A slot is one replica, such as `web.2`. A backup
 * mode is a service's setting for how one path is backed up.
 */

import { posix } from 'node:path'
import { fateOf } from '../../../model/data/fates.js'
import type { PlaceKind, StorageLocation } from '../../../model/data/storage-locations.js'
import { isWithin } from '../../../model/data/transfer.js'
import { sourceOf } from '../../../model/data/volume.js'
import type { Service } from '../../../model/spec/service.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import type { LeftOut } from '../../../protocol/contract/data/off-site.js'
import { declaredPathsOf, locationsOfSlot } from '../../../protocol/store/resources/volume/locations.js'
import { slotsInUse } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { notableLocationsOf, wasEmpty } from '../../volumes/fates.js'
import { savedBindings } from './plan.js'

type Reason = Pick<LeftOut, 'why' | 'cure'>

export interface OmittedMount extends LeftOut {
  /** The tasks have written there, so a lost disk loses their data. */
  readonly isWritten: boolean
}

const mountNamed = 'mount a named volume there'
const giveMode = `${mountNamed}, or give the path a backup mode`
const ofImage = { why: "the image's own VOLUME is not bound", cure: giveMode }
const anonymous = { why: 'it is an anonymous volume', cure: giveMode }

const reasons: Partial<Record<PlaceKind, Reason>> = {
  image: ofImage,
  unknown: { why: 'no node that knows the VOLUME paths of its image has responded', cure: mountNamed },
  anonymous,
  'compose-anonymous': anonymous,
  network: { why: 'it is network storage', cure: 'back it up on its server' },
  shared: { why: 'it is marked as shared', cure: 'remove that mark, or back it up where it is stored' },
  process: { why: "it is the process's folder", cure: 'store data outside it' },
}

/** @param declared The VOLUME paths of a service's image. */
export function omissionsOf(
  view: StoreView,
  declared: (service: Service) => readonly string[] | 'unknown' = declaredPathsOf,
): readonly OmittedMount[] {
  const saved = savedBindings(view).map(sourceOf)
  return [...view.services()].flatMap((service) => {
    const { id, specVersion, spec } = service
    const slots = slotsInUse(view, service)
    const tasks = (slots.length > 0 ? slots : [1]).map((slot) => ({ service: id, specVersion, slot }))
    const found = new Map<string, Reason & { isWritten: boolean }>()
    // Slots differ only in the volumes that skein has created for them.
    for (const task of service.imageVolumesVersion === undefined ? tasks.slice(0, 1) : tasks)
      for (const location of notableLocationsOf(view, service, task, declared(service))) {
        // A one-off job or a read-only task may mount data that is already backed up for another service.
        const isCovered = location.data !== undefined && saved.some((source) => isWithin(location.data?.source ?? '', source))
        const isWritten = location.mount?.readOnly !== true && location.kind !== 'process' && !wasEmpty(view, location)
        // The fate `named` means that backups omit this kind of storage, and that the user must be told. Scratch space, for
        // example, is omitted silently.
        if (fateOf(location, 'backup') === 'named' && !isCovered && !found.get(location.target)?.isWritten)
          found.set(location.target, { ...reasonOf(location, spec.mode === 'global'), isWritten })
      }
    for (const target of idleModesOf(view, service, declared(service)))
      found.set(target, {
        why: 'it has a backup mode, but is neither a mount nor a VOLUME of the image',
        cure: 'correct the path',
        isWritten: true,
      })
    return Array.from(found, ([mount, reason]) => ({ ...inNamespace(service.namespace), service: spec.name, mount, ...reason }))
  })
}

function reasonOf({ kind, mount }: StorageLocation, isGlobal: boolean): Reason {
  const known = reasons[kind]
  if (known !== undefined) return known
  if (isGlobal)
    return { why: 'a global service has its own data on each node', cure: 'run a replicated service, or back it up on each host' }
  if (mount?.type !== 'bind')
    return { why: 'its data is bound to no node', cure: `${mountNamed}, whose name depends on no node or task` }
  const cure = mount.readOnly
    ? 'back it up on the host, or upload it with x-skein-send'
    : `${mountNamed}, or bind it with create_host_path`
  return { why: `${mount.source} is a path of the host`, cure }
}

/** The paths with a backup mode at which the tasks have no storage. Only the nodes know the image, so no deploy can reject them. */
function idleModesOf(view: StoreView, service: Service, declared: readonly string[] | 'unknown'): readonly string[] {
  const { id, specVersion, spec } = service
  if (declared === 'unknown') return []
  const locations = locationsOfSlot(view, { service: id, specVersion, slot: slotsInUse(view, service)[0] ?? 1 }, declared)
  const targets = (spec.backupModes ?? []).flatMap(({ target, mode }) => (mode === 'skip' ? [] : posix.resolve('/', target)))
  return targets.filter((target) => !locations.some((location) => location.target === target))
}
