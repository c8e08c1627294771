/** Translates a task's mounts for the engine, and lists and removes the engine's volumes. */

import { posix } from 'node:path'
import type Dockerode from 'dockerode'
import { messageOf, SkeinError } from '../../../base/errors.js'
import type { BindMount, FilesMount, Mount, TmpfsMount } from '../../../model/data/mount.js'
import { isOnNodeDisk } from '../../../model/data/volume.js'
import type { Scoped } from '../../../model/tenants/scope.js'
import type { EngineVolume } from '../engine-store.js'
import { type Engine, ignoreStatuses, statusOf } from './engine.js'
import { failureOf } from './images/image-requests.js'
import { engineIdentityOf } from './inspect-data.js'
import { dockerLabels, namespaceLabels, volumeLabel } from './labels.js'

export interface EngineMounts {
  readonly Mounts: Dockerode.MountSettings[]
  /** The short form, the only one for which every engine creates a missing source. */
  readonly Binds: string[]
  /** The only form of a tmpfs that takes every option. */
  readonly Tmpfs: Readonly<Record<string, string>>
}

export interface MountContext extends Scoped {
  readonly cluster: string
  /** Marks the volumes that this container creates. */
  readonly volumeId: string
  /** Host paths in which the leader's check found data. If one has vanished since, the engine must fail rather than create it. */
  readonly existing: readonly string[]
}

/** The engine creates missing volumes together with the container. Pure. */
export function engineMounts(all: readonly Mount[], context: MountContext): EngineMounts {
  // A `files` mount holds files that a deploy has uploaded. `SentFiles` translates those.
  const mounts = all.filter((mount) => mount.type !== 'files')
  const createsSource = (mount: Mount): mount is BindMount =>
    mount.type === 'bind' && mount.createSource === true && !context.existing.includes(posix.resolve(mount.source))
  const hasOptions = (mount: Mount): mount is TmpfsMount => mount.type === 'tmpfs' && mount.options !== undefined
  return {
    Mounts: mounts
      .filter((mount): boolean => !createsSource(mount) && !hasOptions(mount))
      .map((mount) => longForm(mount, context)),
    Binds: mounts.filter(createsSource).map(shortForm),
    Tmpfs: Object.fromEntries(mounts.filter(hasOptions).map((mount) => [mount.target, tmpfsOptions(mount)])),
  }
}

function tmpfsOptions({ readOnly, sizeBytes, mode, options = [] }: TmpfsMount): string {
  const own = [readOnly && 'ro', sizeBytes && `size=${sizeBytes}`, mode !== undefined && `mode=${mode.toString(8)}`]
  return [...own.filter(Boolean), ...options].join(',')
}

function shortForm({ source, target, readOnly, propagation }: BindMount): string {
  return `${source}:${target}:${readOnly === true ? 'ro' : 'rw'}${propagation === undefined ? '' : `,${propagation}`}`
}

function longForm(mount: Exclude<Mount, FilesMount>, { cluster, volumeId, ...owner }: MountContext): Dockerode.MountSettings {
  const common = { Type: mount.type, Source: '', Target: mount.target, ReadOnly: mount.readOnly ?? false }
  switch (mount.type) {
    case 'bind':
      return { ...common, Source: mount.source, ...(mount.propagation && { BindOptions: { Propagation: mount.propagation } }) }
    case 'tmpfs':
      return { ...common, TmpfsOptions: { SizeBytes: mount.sizeBytes ?? 0, Mode: mount.mode ?? 0 } }
    case 'volume': {
      const { source = '', noCopy = false, labels, driver = '', driverOptions = {} } = mount
      // A tenant may not set `skein.` labels, with which its volume could pose as that of another service's replica.
      const customLabels = Object.entries(labels ?? {}).filter(
        ([key]) => owner.namespace === undefined || !key.startsWith('skein.'),
      )
      const Labels = {
        ...Object.fromEntries(customLabels),
        ...namespaceLabels(mount.external ? {} : owner),
        ...(source !== '' && { [volumeLabel.cluster]: cluster, [volumeLabel.id]: volumeId }),
      }
      return {
        ...common,
        Source: source,
        VolumeOptions: { NoCopy: noCopy, Labels, DriverConfig: { Name: driver, Options: driverOptions } },
      }
    }
  }
}

/**
 * Lists the named volumes. Omits anonymous volumes, those for an image's VOLUME paths, and driver options, which may hold
 * passwords.
 */
export async function listVolumes(engine: Engine, cluster: string, signal: AbortSignal): Promise<readonly EngineVolume[]> {
  const [volumes, { ID }] = await Promise.all([readVolumes(engine, [], signal), engineIdentityOf(engine, signal)])
  return volumes
    .filter(({ Name, Labels }) => !isAnonymous(Name) && Labels?.[volumeLabel.slot] === undefined)
    .map(({ Name, Driver, Mountpoint, Labels, Options, CreatedAt }) => ({
      name: Name,
      driver: Driver,
      mountpoint: Mountpoint,
      labels: Labels ?? {},
      isOnNodeDisk: isOnNodeDisk({ driver: Driver, driverOptions: Options ?? {} }),
      isOurs: Labels?.[volumeLabel.cluster] === cluster,
      ...(ID && { identity: `${ID} ${Mountpoint} ${CreatedAt}` }),
    }))
}

export function isAnonymous(name: string): boolean {
  return /^[0-9a-f]{64}$/.test(name)
}

export type ListedVolume = Dockerode.VolumeInspectInfo & { readonly CreatedAt?: string }

/** @param labels Each is `KEY` or `KEY=VALUE`. */
export async function readVolumes(
  engine: Engine,
  labels: readonly string[],
  signal?: AbortSignal,
): Promise<readonly ListedVolume[]> {
  const query = { filters: labels.length === 0 ? undefined : JSON.stringify({ label: labels }) }
  return (await engine.read<{ Volumes: readonly ListedVolume[] | null }>('/volumes', { query, signal })).Volumes ?? []
}

export async function findVolume(engine: Engine, name: string, signal?: AbortSignal): Promise<ListedVolume | undefined> {
  return await engine.read<ListedVolume>(`/volumes/${encodeURIComponent(name)}`, { signal }).catch(ignoreStatuses(404))
}

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION, for example while a container uses the volume */
export async function removeVolume(engine: Engine, name: string, signal?: AbortSignal): Promise<null> {
  try {
    const found = await findVolume(engine, name, signal)
    const other = found?.Labels?.[volumeLabel.standsFor] ?? ''
    // Labels cannot be added to an existing anonymous volume, so skein keeps them on a placeholder volume. Either name removes
    // both, the data first.
    const labelled = isAnonymous(name) ? await readVolumes(engine, [`${volumeLabel.standsFor}=${name}`], signal) : []
    for (const each of [...(isAnonymous(other) ? [other] : []), name, ...labelled.map(({ Name }) => Name)])
      await deleteVolume(engine, each, signal)
    return null
  } catch (error) {
    throw new SkeinError('ERR_SKEIN_PRECONDITION', failureOf(error).why, { what: 'volume', reason: 'engine-failed' })
  }
}

/** @param how `withVolumes` removes its anonymous volumes too. */
export async function removeContainer(engine: Engine, id: string, how: { readonly withVolumes: boolean }): Promise<void> {
  try {
    await engine.call('DELETE', `/containers/${id}`, { query: { force: true, v: how.withVolumes } }).catch(ignoreStatuses(404))
  } catch (error) {
    if (!messageOf(error).includes('already in progress')) throw error
    await engine.call('POST', `/containers/${id}/wait`, { query: { condition: 'removed' } }).catch(ignoreStatuses(404))
  }
}

/**
 * If the volume is in use, removes its holders and tries again. A holder is a never-started container that only protects the
 * volume from other tools, such as `docker volume prune`.
 */
async function deleteVolume(engine: Engine, name: string, signal: AbortSignal | undefined): Promise<void> {
  const remove = (path: string) => engine.call('DELETE', path, { signal }).catch(ignoreStatuses(404))
  const path = `/volumes/${encodeURIComponent(name)}`
  try {
    await remove(path)
  } catch (error) {
    if (statusOf(error) !== 409) throw error
    const query = { all: true, filters: JSON.stringify({ label: [`${dockerLabels.holds}=${name}`], status: ['created'] }) }
    for (const { Id } of await engine.read<Dockerode.ContainerInfo[]>('/containers/json', { query, signal }))
      await remove(`/containers/${Id}`)
    await remove(path)
  }
}
