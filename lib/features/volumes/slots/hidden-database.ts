/**
 * Rejects a service update that mounts an empty volume or directory over a database in the image's VOLUME, and explains how to
 * copy the data. The new mount is called the `cover`. Runs on the leader.
 */

import { posix } from 'node:path'
import { SkeinError } from '../../../base/errors.js'
import { commandText } from '../../../base/text/command-text.js'
import type { ControlDeps } from '../../../control/manager/api/deps.js'
import { lookUpMs } from '../../../control/manager/engines/engines.js'
import { mountBackupAt } from '../../../model/data/backup-mode.js'
import { type StorageLocation, storageLocationsOf } from '../../../model/data/storage-locations.js'
import { isWithin } from '../../../model/data/transfer.js'
import { isPath, sourceOf, unscopedData, type VolumeBinding } from '../../../model/data/volume.js'
import { resolveServiceSpec } from '../../../model/spec/resolve-service.js'
import type { Service, ServiceSpec } from '../../../model/spec/service.js'
import { scopeOf } from '../../../model/tenants/scope.js'
import { volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import { pathOf, slotVolumesOf } from '../../../protocol/store/resources/volume/slot-queries.js'
import { isMountedNext, slotOf } from './volume-use.js'

type Deps = Pick<ControlDeps, 'store' | 'engines'>

/** An inspection may start a container. */
const inspectTimeoutMs = 3 * lookUpMs

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION */
export async function rejectHiddenDatabase(deps: Deps, service: Service | undefined, next: ServiceSpec): Promise<void> {
  const view = deps.store.view()
  const present = service && view.spec(service.id, service.specVersion)
  if (service === undefined || present === undefined || next.task.mounts === undefined) return
  // The records ("bindings") of the volumes that skein created for the image's VOLUME paths, and that the service still mounts.
  const bindings = slotVolumesOf(view, service).filter(
    (each) => (each.automatic?.kind ?? 'image') === 'image' && isMountedNext(view, service, each),
  )
  if (bindings.length === 0) return
  const { resolved } = resolveServiceSpec(next)
  const known = storageLocationsOf(present).map(({ target }) => target)
  for (const binding of bindings) {
    const path = pathOf(binding.name)
    // The mounts of the new spec at the VOLUME's path, and new ones below it.
    const added = storageLocationsOf(resolved, [path], { service: service.id, slot: slotOf(binding.name) }).filter(
      ({ mount, target }) => mount && isWithin(target, path) && (target === path || !known.includes(target)),
    )
    const database =
      added.length === 0 || mountBackupAt(next, path)?.mode === 'skip' ? undefined : await databaseIn(deps, binding)
    const cover = database === undefined ? undefined : added.find(({ target }) => isWithin(posix.join(path, database), target))
    const source = cover && sourceOfCover(cover, scopeOf(present.task))
    const state = source === undefined ? 'data' : await stateOf(deps, source, binding)
    if (cover !== undefined && source !== undefined && state !== 'data')
      throw rejection(deps, service, binding, { cover, source, state })
  }
}

/** The database's directory, relative to the volume. If the node does not respond, the record decides. */
export async function databaseIn({ store, engines }: Deps, { name, automatic }: VolumeBinding): Promise<string | undefined> {
  const owner = engines.nodes().filter(({ id }) => id === volumeOwnerOf(store.view(), name)?.node)
  const [response] = await engines.callAll(owner, 'lookAtVolumes', { names: [sourceOf(name)], depth: 'fresh' }, inspectTimeoutMs)
  return response === undefined && automatic?.hold === 'database' ? '' : response?.response[0]?.database
}

/** The engine's name of the volume, or the path. Undefined if the location cannot be examined. */
function sourceOfCover({ kind, mount, data }: StorageLocation, scope: string): string | undefined {
  if (mount?.type === 'bind') return kind === 'directory' || kind === 'host' ? mount.source : undefined
  return mount?.type === 'volume' && data !== undefined ? (mount.external ? '' : scope) + data.source : undefined
}

/** An operator who has accepted a fresh start, and a node that cannot tell, count as `data`. */
async function stateOf({ store, engines }: Deps, source: string, { name }: VolumeBinding): Promise<'missing' | 'empty' | 'data'> {
  const view = store.view()
  if (view.volume(source)?.awaits === 'creation') return 'data'
  const owner = volumeOwnerOf(view, isPath(source) ? name : source)
  const nodes = engines.nodes().filter(({ id }) => (owner?.node ?? id) === id)
  if (isPath(source)) {
    const [inspection] = (await engines.callAll(nodes, 'inspectData', { sources: [source] }, lookUpMs)).flatMap(
      ({ response }) => response,
    )
    return inspection?.state === 'missing' || (inspection?.state === 'present' && inspection.isEmpty) ? 'missing' : 'data'
  }
  const responses = await engines.callAll(nodes, 'lookAtVolumes', { names: [source], depth: 'fresh' }, inspectTimeoutMs)
  const states = responses.map(({ response }) => response[0]?.state)
  if (states.includes('data') || (responses.length === 0 && view.volume(source)?.hasData)) return 'data'
  return states.includes('empty') ? 'empty' : 'missing'
}

function rejection(
  { store }: Deps,
  { spec, namespace }: Service,
  { name }: VolumeBinding,
  { cover, source, state }: { readonly cover: StorageLocation; readonly source: string; readonly state: 'missing' | 'empty' },
): SkeinError {
  const [path, node] = [pathOf(name), volumeOwnerOf(store.view(), name)?.nodeName ?? 'NODE']
  const skein = (...args: string[]): string => commandText(['skein', ...args, ...(namespace ? ['--namespace', namespace] : [])])
  const unpack = isPath(source)
    ? `(mkdir -p ${commandText([source])} && ${commandText(['tar', '-x', '--numeric-owner', '-C', source])})`
    : skein('volume', 'import', unscopedData(source), '--outside-links', ...(state === 'empty' ? ['--force'] : ['--to', node]))
  const copy = [
    `To copy the data, run these commands${isPath(source) ? ` as root on ${node}` : ''}, and deploy again with --start:`,
    `  ${skein('service', 'stop', spec.name)}`,
    `  ${skein('volume', 'export', unscopedData(name))} | ${unpack}`,
  ]
  const lines = [
    `${spec.name}: ${cover.source} is empty, and would hide the database in the image's VOLUME ${path}; nothing was changed`,
    ...(cover.target === path
      ? copy
      : [`Mount it at ${path} instead of ${cover.target}. That deploy prints how to copy the data.`]),
    `To start with an empty database instead, set ${path} to skip in x-skein-backup.volumes for one deploy.`,
  ]
  return new SkeinError('ERR_SKEIN_PRECONDITION', lines.join('\n  '), { what: 'volume', reason: 'data-would-be-hidden' })
}
