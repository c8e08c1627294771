/**
 * Keeps the data at an image's VOLUME paths when a container is replaced. Such a volume belongs to the slot (a replica, such as
 * `web.2`), and passes to the slot's next container on this engine. Volumes are found by their labels, so they survive a restart
 * of the peer.
 *
 * The leader chooses these volumes, and anonymous ones too, and retires them: it keeps unused ones for a
 * while. An ephemeral node chooses them itself, and the leader removes them with the slot.
 */

import type Dockerode from 'dockerode'
import type { VolumeMount } from '../../../model/data/mount.js'
import { newVolumeName } from '../../../model/data/slot-volume.js'
import { type Scoped, scopeOf } from '../../../model/tenants/scope.js'
import type { Assigned } from '../driver.js'
import type { FoundVolume } from '../engine-slots.js'
import type { SlotVolume } from '../engine-store.js'
import type { Engine } from './engine.js'
import { dockerLabels, moverService, namespaceLabels, volumeLabel } from './labels.js'
import { findVolume, isAnonymous, type ListedVolume, readVolumes, removeVolume } from './volume-mounts.js'

/** A volume of a container, at one of its image's VOLUME paths. */
export interface AttachedVolume {
  readonly path: string
  /** The volume that has the labels. */
  readonly name: string
  /** The volume that has the data. It differs from `name` for an adopted anonymous volume, to which no labels can be added. */
  readonly source: string
  readonly labels: Readonly<Record<string, string>>
}

export interface SlotOwner extends Scoped {
  readonly cluster: string
  readonly node: string
  /** `SERVICE.SLOT`. A global service has slot 0, because its slots are numbered anew when a node returns. */
  readonly slot: string
}

type Running = Pick<Dockerode.ContainerInfo, 'Mounts'>

/**
 * Picks the slot's volume for each path, or names a new one. A task that starts while its predecessor keeps running gets new
 * volumes. Pure.
 * @param running The containers that are meant to run.
 */
export function chooseVolumes(
  task: Pick<Assigned, 'id' | 'isHeld'>,
  owner: SlotOwner,
  paths: readonly string[],
  ofSlot: readonly Pick<ListedVolume, 'Name' | 'Labels' | 'CreatedAt'>[],
  running: readonly Running[],
): readonly AttachedVolume[] {
  const newestFirst = [...ofSlot]
    .sort((a, b) => Date.parse(b.CreatedAt ?? '') - Date.parse(a.CreatedAt ?? ''))
    .map(attachedVolumeOf)
  return paths.map((path) => {
    const known = newestFirst.filter((each) => each.path === path && each.name.startsWith(scopeOf(owner)))
    const busy = known.find(({ source }) => isMountedIn(running, source))
    // A task with `isHeld` starts only after its predecessor has stopped, so it may take a volume that is still in use.
    const taken = busy === undefined ? known[0] : task.isHeld === true ? busy : undefined
    return taken ?? newVolume(task.id, owner, path)
  })
}

function attachedVolumeOf({ Name, Labels }: Pick<ListedVolume, 'Name' | 'Labels'>): AttachedVolume {
  return { path: Labels[volumeLabel.path] ?? '', name: Name, source: Labels[volumeLabel.standsFor] ?? Name, labels: Labels }
}

function newVolume(task: string, owner: SlotOwner, path: string): AttachedVolume {
  return namedVolume(newVolumeName(owner, task, path), owner, path)
}

/** Describes a slot's volume with a given name. The labels apply only if the volume has to be created. */
export function namedVolume(name: string, { cluster, node, slot, ...owner }: SlotOwner, path: string): AttachedVolume {
  const labels = { [volumeLabel.cluster]: cluster, [dockerLabels.node]: node, [volumeLabel.slot]: slot, [volumeLabel.path]: path }
  return { path, name, source: name, labels: { ...labels, ...namespaceLabels(owner) } }
}

/**
 * The running containers, except movers: the helper containers that copy volumes. A mover does not keep a volume from the slot's
 * next task.
 */
export async function possibleUsers(engine: Engine, signal?: AbortSignal): Promise<readonly Dockerode.ContainerInfo[]> {
  const running = await engine.read<Dockerode.ContainerInfo[]>('/containers/json', { signal })
  return running.filter(({ Labels }) => !Labels?.[dockerLabels.task]?.startsWith(moverService))
}

export function isMountedIn(containers: readonly Running[], volume: string): boolean {
  return containers.some(({ Mounts }) => Mounts?.some(({ Name }) => Name === volume))
}

/** @param mount The spec's anonymous volume at this path. */
export function mountOf({ path, source, labels }: AttachedVolume, mount?: VolumeMount): Dockerode.MountSettings {
  // With skein's own labels, a volume could pass for that of another service.
  const customLabels = Object.entries(mount?.labels ?? {}).filter(([key]) => !key.startsWith('skein.'))
  const Labels = { ...Object.fromEntries(customLabels), ...labels, ...(mount && { [volumeLabel.anonymous]: 'true' }) }
  const VolumeOptions = { NoCopy: mount?.noCopy ?? false, Labels, DriverConfig: { Name: '', Options: {} } }
  return { Type: 'volume', Source: source, Target: path, VolumeOptions }
}

/** A global service takes the volumes of any slot number. A peer learns only from a current leader that a service is global. */
export async function volumesOfSlot(
  engine: Engine,
  { slot }: Pick<SlotOwner, 'slot'>,
  signal: AbortSignal,
): Promise<readonly ListedVolume[]> {
  if (!slot.endsWith('.0')) return await readVolumes(engine, [`${volumeLabel.slot}=${slot}`], signal)
  const all = await readVolumes(engine, [volumeLabel.slot], signal)
  return all.filter(({ Labels }) => Labels[volumeLabel.slot]?.startsWith(slot.slice(0, -1)))
}

/**
 * The slot volumes of a container that an earlier peer started. Its anonymous volumes at these paths become the slot's.
 * @param labels Further labels for those. With `none`, they are left as they are.
 */
export async function adoptVolumes(
  engine: Engine,
  task: Assigned,
  owner: SlotOwner,
  paths: readonly string[],
  { Mounts }: { readonly Mounts: readonly { readonly Name?: string | undefined; readonly Destination: string }[] },
  labels: Readonly<Record<string, string>> | 'none' = {},
): Promise<readonly AttachedVolume[]> {
  const known = (await readVolumes(engine, [volumeLabel.slot])).map(attachedVolumeOf)
  const attached: AttachedVolume[] = []
  for (const { Name = '', Destination } of Mounts.filter((mount) => paths.includes(mount.Destination))) {
    const found = known.find(({ source }) => source === Name)
    if (found !== undefined) attached.push(found)
    else if (isAnonymous(Name) && labels !== 'none') {
      const fresh = newVolume(task.id, owner, Destination)
      const Labels = { ...fresh.labels, ...labels, [volumeLabel.standsFor]: Name }
      await engine.call('POST', '/volumes/create', { body: { Name: fresh.name, Labels } })
      attached.push({ ...fresh, source: Name, labels: Labels })
    }
  }
  return attached
}

/**
 * After a start-first update, removes the volumes in `attached` that a running container of the same slot has replaced with its
 * own.
 */
export async function dropSuperseded(engine: Engine, attached: readonly AttachedVolume[]): Promise<void> {
  const running = await possibleUsers(engine)
  const all = (await readVolumes(engine, [volumeLabel.slot])).map(attachedVolumeOf)
  for (const { name, source, path, labels } of attached) {
    const others = all.filter((other) => other.path === path && other.labels[volumeLabel.slot] === labels[volumeLabel.slot])
    const isSuperseded = others.some((other) => isMountedIn(running, other.source))
    if (isSuperseded && !isMountedIn(running, source)) await removeVolume(engine, name)
  }
}

export async function listSlotVolumes(engine: Engine, cluster: string, signal: AbortSignal): Promise<readonly SlotVolume[]> {
  const volumes = await readVolumes(engine, [volumeLabel.slot, `${volumeLabel.cluster}=${cluster}`], signal)
  return volumes.flatMap(({ Name, Labels }) => {
    const [, service, slot] = /^(\w+)\.(\d+)$/.exec(Labels[volumeLabel.slot] ?? '') ?? []
    return service === undefined ? [] : [{ name: Name, service, slot: Number(slot), path: Labels[volumeLabel.path] ?? '' }]
  })
}

/**
 * Describes the slots' volumes for the leader, each with the tasks whose containers mount it.
 * @param slot `SERVICE.SLOT`. Default: all.
 */
export async function findSlotVolumes(
  engine: Engine,
  cluster: string,
  slot: string | undefined,
  taskOf: (container: Dockerode.ContainerInfo) => string,
  signal: AbortSignal,
): Promise<readonly FoundVolume[]> {
  const volumes = await (slot === undefined
    ? readVolumes(engine, [volumeLabel.slot], signal)
    : volumesOfSlot(engine, { slot }, signal))
  if (volumes.length === 0) return []
  const filters =
    slot === undefined ? undefined : JSON.stringify({ volume: volumes.map((each) => attachedVolumeOf(each).source) })
  const users = new Map<string | undefined, string[]>()
  for (const container of await engine.read<Dockerode.ContainerInfo[]>('/containers/json', {
    query: { all: true, filters },
    signal,
  }))
    for (const { Name } of container.Mounts ?? []) users.set(Name, [...(users.get(Name) ?? []), taskOf(container)])
  const found: FoundVolume[] = []
  for (const volume of volumes) {
    const { Labels, CreatedAt = '' } = volume
    const { name, source, path } = attachedVolumeOf(volume)
    const [, service, number] = /^(\w{1,64})\.(\d{1,9})$/.exec(Labels[volumeLabel.slot] ?? '') ?? []
    if (service === undefined || (name !== source && !isAnonymous(source))) continue
    // An anonymous volume's labels are on a placeholder volume, which is removed once the data volume is gone.
    if (name !== source && (await findVolume(engine, source)) === undefined) await removeVolume(engine, name, signal)
    else
      found.push({
        name: source,
        service,
        slot: slot?.endsWith('.0') ? 0 : Number(number),
        path,
        isAnonymous: Labels[volumeLabel.anonymous] !== undefined,
        isOurs: Labels[volumeLabel.cluster] === cluster,
        createdAtMs: Date.parse(CreatedAt) || 0,
        users: users.get(source) ?? [],
      })
  }
  return found
}
