/** Translates a task's mounts for the engine, and lists and removes the engine's volumes. */

import type Dockerode from 'dockerode'
import { SkeinError } from '../../base/errors.js'
import type { BindMount, Mount } from '../../model/mount.js'
import { isOnNodeDisk } from '../../model/volume.js'
import type { EngineVolume } from '../engine-store.js'
import { type Engine, ignoring } from './engine.js'
import { failureOf } from './image-requests.js'

const clusterLabel = 'skein.cluster'

export interface EngineMounts {
  readonly Mounts: Dockerode.MountSettings[]
  /** The short form, the only one for which every engine creates a missing source. */
  readonly Binds: string[]
}

/** The engine creates missing volumes together with the container. Pure. */
export function engineMounts(mounts: readonly Mount[], cluster: string): EngineMounts {
  const createsSource = (mount: Mount): mount is BindMount => mount.type === 'bind' && mount.createSource === true
  return {
    Mounts: mounts.filter((mount): boolean => !createsSource(mount)).map((mount) => longForm(mount, cluster)),
    Binds: mounts.filter(createsSource).map(shortForm),
  }
}

function shortForm({ source, target, readOnly, propagation }: BindMount): string {
  return `${source}:${target}:${readOnly === true ? 'ro' : 'rw'}${propagation === undefined ? '' : `,${propagation}`}`
}

function longForm(mount: Mount, cluster: string): Dockerode.MountSettings {
  const common = { Type: mount.type, Source: '', Target: mount.target, ReadOnly: mount.readOnly ?? false }
  switch (mount.type) {
    case 'bind':
      return { ...common, Source: mount.source, ...(mount.propagation && { BindOptions: { Propagation: mount.propagation } }) }
    case 'tmpfs':
      return { ...common, TmpfsOptions: { SizeBytes: mount.sizeBytes ?? 0, Mode: mount.mode ?? 0 } }
    case 'volume': {
      const { source = '', noCopy = false, labels, driver = '', driverOptions = {} } = mount
      const Labels = { ...labels, ...(source !== '' && { [clusterLabel]: cluster }) }
      return {
        ...common,
        Source: source,
        VolumeOptions: { NoCopy: noCopy, Labels, DriverConfig: { Name: driver, Options: driverOptions } },
      }
    }
  }
}

/** Leaves out anonymous volumes, and driver options, which may hold passwords. */
export async function listVolumes(engine: Engine, cluster: string, signal: AbortSignal): Promise<readonly EngineVolume[]> {
  const { Volumes } = await engine.read<{ Volumes: readonly Dockerode.VolumeInspectInfo[] | null }>('/volumes', { signal })
  return (Volumes ?? [])
    .filter(({ Name }) => !/^[0-9a-f]{64}$/.test(Name))
    .map(({ Name, Driver, Mountpoint, Labels, Options }) => ({
      name: Name,
      driver: Driver,
      mountpoint: Mountpoint,
      labels: Labels ?? {},
      isOnNodeDisk: isOnNodeDisk({ driver: Driver, driverOptions: Options ?? {} }),
      isOurs: Labels?.[clusterLabel] === cluster,
    }))
}

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION, for example while a container uses the volume */
export async function removeVolume(engine: Engine, name: string, signal: AbortSignal): Promise<null> {
  try {
    await engine.call('DELETE', `/volumes/${encodeURIComponent(name)}`, { signal }).catch(ignoring(404))
    return null
  } catch (error) {
    throw new SkeinError('ERR_SKEIN_PRECONDITION', failureOf(error).why, { what: 'volume' })
  }
}
