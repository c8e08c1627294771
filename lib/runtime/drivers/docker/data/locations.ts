/**
 * Checks and creates the Docker volumes that a move, snapshot or restore copies, and finds the containers that mount them. A
 * location's `source` is a volume name or a host path. A `PermanentMirrorError` is a failure that a retry cannot fix.
 */
import { posix } from 'node:path'
import type Dockerode from 'dockerode'
import { isWithin } from '../../../../model/data/transfer.js'
import { describeData, isPath } from '../../../../model/data/volume.js'
import { PermanentMirrorError } from '../../../files/mirror/changes.js'
import type { DataPlace } from '../../engine-data.js'
import { type Engine, ignoreStatuses } from '../engine.js'
import { volumeLabel } from '../labels.js'
import { findVolume, type ListedVolume } from '../volume-mounts.js'

/** The engine's volume that holds a source. Undefined for a path of the host. */
export function volumeAt(source: string): string | undefined {
  return isPath(source) ? undefined : source
}

/**
 * Throws if a volume is missing. The engine would otherwise create it for the container that copies the data, and an empty volume
 * would be copied.
 * @throws {PermanentMirrorError}
 */
export async function requireVolumes(engine: Engine, locations: readonly DataPlace[]): Promise<void> {
  for (const name of new Set(locations.flatMap(({ source }) => volumeAt(source) ?? [])))
    if ((await findVolume(engine, name)) === undefined) throw new PermanentMirrorError(`the ${describeData(name)} is missing`)
}

/**
 * Creates the target volumes with the transfer's id as a label, by which a later pass or a deletion recognises them.
 * @throws {PermanentMirrorError}
 */
export async function createVolumes(engine: Engine, cluster: string, id: string, locations: readonly DataPlace[]): Promise<void> {
  for (const { source, labels, overwrites } of locations) {
    const Name = volumeAt(source)
    if (Name === undefined) continue
    const body = { Name, Labels: { ...labels, [volumeLabel.cluster]: cluster, [volumeLabel.id]: id } }
    const volume = (await findVolume(engine, Name)) ?? (await engine.call<ListedVolume>('POST', '/volumes/create', { body }))
    if (!overwrites && volume.Labels?.[volumeLabel.id] !== id)
      throw new PermanentMirrorError(`it already has a ${describeData(Name)}; remove it there, or choose another node`)
  }
}

/** The running and paused containers that mount one of the locations, or something in it. `query` selects others. */
export async function containersAt(engine: Engine, locations: readonly DataPlace[], access: 'any' | 'write', query = {}) {
  const isThere = ({ Name, Source, RW }: Dockerode.ContainerInfo['Mounts'][number]): boolean =>
    (RW || access === 'any') &&
    locations.some(({ source }) => (volumeAt(source) ? Name === volumeAt(source) : isWithin(posix.resolve('/', Source), source)))
  return (await engine.read<Dockerode.ContainerInfo[]>('/containers/json', { query })).filter(({ Mounts }) =>
    Mounts?.some(isThere),
  )
}

/** The running and paused containers that mount one of the locations, something in it, or a directory around it. */
export async function containersReaching(engine: Engine, locations: readonly DataPlace[]) {
  const reaches = ({ Name, Source }: Dockerode.ContainerInfo['Mounts'][number], path = posix.resolve('/', Source)): boolean =>
    locations.some(({ source }) => (volumeAt(source) ? Name === source : isWithin(path, source) || isWithin(source, path)))
  const running = await engine.read<Dockerode.ContainerInfo[]>('/containers/json')
  return running.filter(({ Mounts }) => Mounts?.some((mount) => reaches(mount)))
}

/**
 * Notes the stopped containers that could write the locations. The returned function names one that has been started since, even
 * if it has stopped again.
 */
export async function watchStoppedWriters(
  engine: Engine,
  locations: readonly DataPlace[],
): Promise<() => Promise<string | undefined>> {
  const query = { all: true, filters: JSON.stringify({ status: ['exited'] }) }
  const names = (await containersAt(engine, locations, 'write', query)).map(nameOf)
  const startOf = async (name: string) =>
    (await engine.read<Dockerode.ContainerInspectInfo>(`/containers/${name}/json`).catch(ignoreStatuses(404)))?.State.StartedAt
  const before = await Promise.all(names.map(startOf))
  return async () => {
    const after = await Promise.all(names.map(startOf))
    return names.find((_, index) => after[index] !== undefined && after[index] !== before[index])
  }
}

export function nameOf({ Names, Id }: Dockerode.ContainerInfo): string {
  return Names[0]?.slice(1) ?? Id
}
