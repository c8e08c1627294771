/**
 * Makes moves, snapshots and restores cover what a task sees under a mount, which can differ from what the volume holds. An
 * image's VOLUME nested in the mount is a separate ("inner") Docker volume, and uploaded files are in a subfolder of theirs.
 */

import { posix } from 'node:path'
import type { ControlDeps } from '../../../control/manager/api/deps.js'
import { followersOf } from '../../../control/orchestrator/volumes/targets.js'
import { mountBackupAt } from '../../../model/data/backup-mode.js'
import { isCopyPath } from '../../../model/data/files.js'
import { isWithin } from '../../../model/data/transfer.js'
import { dataOf, imagePathsOf, isPath, mountAround, sourceOf } from '../../../model/data/volume.js'
import type { ResolvedServiceSpec } from '../../../model/spec/service.js'
import { taskId } from '../../../model/tasks/task.js'
import { scopedOf } from '../../../model/tenants/scope.js'
import { lastRunOf, type SlotRef, volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import { ownVolumesOfTask, pathOf } from '../../../protocol/store/resources/volume/slot-queries.js'
import type { DataPlace, InnerVolume } from '../../../runtime/drivers/engine-data.js'
import type { ImportDestination } from '../../../runtime/files/mirror/changes.js'
import { rootName } from '../../../runtime/files/sent-archive.js'

type Deps = Pick<ControlDeps, 'store' | 'engines'>

export interface VisibleLocations {
  readonly places: readonly DataPlace[]
  /** Name the VOLUME paths that are left out. */
  readonly warnings: readonly string[]
}

/** A slot that mounts the data, and the VOLUME paths of its image. */
export interface ImageUser {
  readonly service: string
  readonly slot: number
  readonly spec: ResolvedServiceSpec
  readonly declared: readonly string[]
  /** The paths that are left out without a warning: those with the backup mode `skip`, and those that are copied separately. */
  readonly skipped?: readonly string[]
  /** The engine's names of the service's volumes that no task gets again. */
  readonly retired?: readonly string[]
}

/** The sending or receiving side of a copy. */
interface TransferSide {
  readonly node: string
  readonly names: readonly string[]
  readonly isWritten?: boolean
}

export const fetchWithinMs = 3_600_000
/** An inspection starts a container. */
const inspectTimeoutMs = 90_000

/** Adds the inner volumes to the locations on a node. A snapshot's locations need none, because they already contain everything. */
export async function visibleLocations(
  deps: Deps,
  end: TransferSide,
  places: readonly DataPlace[],
  signal?: AbortSignal,
): Promise<VisibleLocations> {
  const view = deps.store.view()
  const users: ImageUser[] = []
  const isSeen = ({ part, source }: DataPlace) => part === undefined && end.names.some((name) => isWithin(sourceOf(name), source))
  // `followersOf` lists the replicas (slots) that will run with the data.
  for (const slot of places.some(isSeen) ? followersOf(view, end.names) : []) {
    const spec = view.spec(slot.service, slot.specVersion)
    if (spec?.task.image === undefined) continue
    const known = users.find(({ service }) => service === slot.service)?.declared
    const declared = known ?? (await declaredBy(deps, end, slot, spec, signal))
    if (declared === null)
      return { places, warnings: [`${spec.name}: the image's VOLUME is left out, because its node's driver does not report it`] }
    const current = view.service(slot.service)?.spec ?? {}
    const apart = ownVolumesOfTask(view, slot).flatMap(({ name, automatic }) =>
      end.names.includes(name) || !automatic ? pathOf(name) : [],
    )
    const skipped = imagePathsOf(declared, spec.task.mounts).filter(
      (path) => apart.includes(path) || mountBackupAt(current, path)?.mode === 'skip',
    )
    const retired = [...view.dataCopies()].flatMap((copy) =>
      copy.retired?.service === slot.service && copy.expiresAtMs ? copy.sources : [],
    )
    users.push({ ...slot, spec, declared, skipped, ...(retired.length > 0 && { retired }) })
  }
  return withInnerVolumes(places, users)
}

/**
 * The VOLUME paths of the slot's image. Without the image, they are derived from the node's volumes. Null if a custom driver does
 * not report them.
 */
async function declaredBy(
  { store, engines }: Deps,
  { node, isWritten }: TransferSide,
  slot: SlotRef,
  spec: ResolvedServiceSpec,
  signal: AbortSignal | undefined,
): Promise<readonly string[] | null> {
  // The leader learns of an image's VOLUME from the first task.
  const hasSome = store.view().service(slot.service)?.imageVolumesVersion !== undefined
  if (!hasSome && lastRunOf(store.view(), slot.service, slot.slot) !== undefined) return []
  const present = async (): Promise<readonly string[]> => {
    const volumes = await engines.call(node, 'listSlotVolumes', {}, inspectTimeoutMs, signal)
    return volumes.flatMap(({ service, path }) => (service === slot.service && path) || [])
  }
  if (!hasSome && !isWritten) return await present()
  try {
    const question = { task: taskId({ ...slot, generation: 0 }), spec: spec.task, withVolumes: true } as const
    return (await engines.call(node, 'fetchImage', question, fetchWithinMs, signal)) ?? (hasSome ? null : [])
  } catch (error) {
    const paths = await present()
    // The VOLUME would hide what is written.
    if (hasSome && isWritten && paths.length === 0) throw error
    return paths
  }
}

/**
 * Copies and exports of 0.5.0 have an empty directory in the place of an image's VOLUME. Their restore leaves that VOLUME alone.
 * @param copy The locations of the new data, in the order of `seen.places`.
 */
export async function sparingUncopied(
  { engines }: Deps,
  seen: VisibleLocations,
  copy: { readonly node: string; readonly places: readonly DataPlace[] },
  signal?: AbortSignal,
): Promise<VisibleLocations> {
  const all = copy.places.flatMap(({ source, part }, at) =>
    (seen.places[at]?.inner ?? []).map((inner) => ({
      inner,
      location: { source, folder: posix.join(String(part ?? ''), inner.below) },
    })),
  )
  if (all.length === 0) return seen
  const inspections = await engines.call(
    copy.node,
    'lookAtData',
    { places: all.map(({ location }) => location) },
    inspectTimeoutMs,
    signal,
  )
  const spared = all.flatMap(({ inner }, at) => (inspections[at]?.state === 'data' ? [] : inner))
  return {
    places: seen.places.map(({ inner = [], ...location }) => ({
      ...location,
      inner: inner.filter((each) => !spared.includes(each)),
    })),
    warnings: [
      ...seen.warnings,
      ...spared.map(({ path }) => `the image's VOLUME ${path} is unchanged, because the new data has no files for it`),
    ],
  }
}

/**
 * A VOLUME is left out if it is not nested in a tracked volume or directory, or if several slots see different data at its path.
 */
export function withInnerVolumes(locations: readonly DataPlace[], users: readonly ImageUser[]): VisibleLocations {
  const all = users.flatMap((user) =>
    imagePathsOf(user.declared, user.spec.task.mounts).map((path) => ({ ...user, path, at: locationOf(user, path) })),
  )
  const counts = new Map<string | undefined, number>()
  for (const { at } of all) counts.set(at, (counts.get(at) ?? 0) + 1)
  const isRetained = (at: string | undefined): at is string => at !== undefined && counts.get(at) === 1
  const innerOf = ({ source }: DataPlace): readonly InnerVolume[] =>
    all.flatMap(({ service, slot, spec, path, at, retired }) =>
      isRetained(at) && at.startsWith(`${source}/`)
        ? {
            ...scopedOf(spec.task),
            slot: `${service}.${slot}`,
            path,
            below: at.slice(source.length + 1),
            ...(retired && { retired }),
          }
        : [],
    )
  const warnings = all.flatMap(({ spec, path, at, skipped }) =>
    isRetained(at) || skipped?.includes(path)
      ? []
      : `${spec.name}: the image's VOLUME ${path} is left out; mount a named volume there to keep its data`,
  )
  return {
    places: all.length === 0 ? locations : locations.map((location) => ({ ...location, inner: innerOf(location) })),
    warnings: [...new Set(warnings)],
  }
}

/** The bound volume or directory around a path of the container, followed by the rest of that path. */
function locationOf({ service, slot, spec }: ImageUser, path: string): string | undefined {
  const mount = mountAround(path, spec.task.mounts)
  if (mount === undefined) return undefined
  const [data] = dataOf({ ...spec, task: { ...spec.task, mounts: [mount] } }, service, slot)
  const folders = [mount.type === 'files' ? rootName : '', ('subpath' in mount && mount.subpath) || '']
  return data && posix.join(data.source, ...folders, posix.relative(mount.target, path))
}

/**
 * Describes an import's target to the client that unpacks the archive: whether it is a copy of uploaded files (`isSent`), and
 * what its top level holds now.
 */
export async function destinationOf({ store, engines }: Deps, name: string): Promise<ImportDestination> {
  const isSent = isCopyPath(name)
  const owner = engines.nodes().find(({ id }) => id === volumeOwnerOf(store.view(), name)?.node)
  const places = [{ source: sourceOf(name), folder: isSent ? rootName : '' }]
  // The data may be imported elsewhere because its engine is broken.
  const [inspection] = await engines.callAll(owner === undefined ? [] : [owner], 'lookAtData', { places }, inspectTimeoutMs)
  const top = inspection?.response[0]?.top
  return { isSent, top, ...(isPath(sourceOf(name)) && top?.holds !== 'files' && { mayBeFile: true }) }
}
