/**
 * Prepares the volume and bind mounts of one node's containers. A task that may have data first waits for admission: the leader
 * checks that it may use that data on this node. Volumes at an image's VOLUME paths ("image volumes") belong to the task's slot
 * (a replica, such as `web.2`), and pass to its next container, which starts only when no other runs with them.
 */

import { randomUUID } from 'node:crypto'
import { posix } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type Dockerode from 'dockerode'
import { messageOf, SkeinError } from '../../../base/errors.js'
import type { Logger } from '../../../base/logger.js'
import type { Mount, VolumeMount } from '../../../model/data/mount.js'
import { isSystemPath } from '../../../model/data/storage-locations.js'
import type { Admission } from '../../../model/data/volume.js'
import { imagePathsOf, isOnNodeDisk } from '../../../model/data/volume.js'
import { scopedOf } from '../../../model/tenants/scope.js'
import { claimsOfTask, hasOwnAddress } from '../../../model/traffic/port.js'
import type { Assigned } from '../driver.js'
import type { FoundVolume } from '../engine-slots.js'
import type { EngineStoreHost } from '../engine-store.js'
import type { Engine } from './engine.js'
import { dockerLabels, volumeLabel } from './labels.js'
import {
  type AttachedVolume,
  adoptVolumes,
  chooseVolumes,
  dropSuperseded,
  findSlotVolumes,
  isMountedIn,
  mountOf,
  namedVolume,
  possibleUsers,
  type SlotOwner,
  volumesOfSlot,
} from './slot-volumes.js'
import { type EngineMounts, engineMounts, readVolumes, removeVolume } from './volume-mounts.js'

export interface TaskDataParts {
  readonly engine: Engine
  readonly node: string
  readonly logger: Logger
  host(): EngineStoreHost
  /** False if the task's container is a leftover: no longer wanted on this node, and about to be stopped. */
  isWanted(task: string): boolean
  /** The latest task of a reused container, by the container's name. Its label names the first task. */
  lastTaskOf(container: string): string | undefined
}

/** Exponential backoff between admission requests. A higher maximum delays the start once the obstacle is fixed. */
const retryBackoff = { firstMs: 250, maxMs: 2_000 }
const predecessorPollMs = 250

export type Successor = Pick<Assigned, 'id' | 'service' | 'spec'>

export class TaskData {
  readonly #parts: TaskDataParts
  /** The image volumes of each task's container. */
  readonly #attached = new Map<string, readonly AttachedVolume[]>()
  readonly #withAnonymous = new Set<string>()
  /** The tasks whose anonymous volumes the engine has named, and that have no labels yet. */
  readonly #unlabelled = new Map<string, Assigned>()
  #hasAttached = false
  /** The leader records the slots' volumes, so the node deletes none of them. */
  #isRecorded = false

  constructor(parts: TaskDataParts) {
    this.#parts = parts
  }

  /** Resolves once the task may mount its data. @param declared The image's `Config.Volumes`. */
  async mountsOf(task: Assigned, declared: object | null | undefined, signal: AbortSignal): Promise<EngineMounts> {
    const { host } = this.#parts
    const { mounts = [] } = task.spec
    const paths = imagePathsOf(Object.keys(declared ?? {}), mounts)
    // The admission lists the host paths that have data and must not be created afresh (`existing`), and the volumes that the
    // leader has chosen, by container path. `hasSlotVolumes` means that an earlier image may have had a VOLUME that this one
    // lacks.
    const {
      existing = [],
      isGlobal = false,
      volumes = {},
    } = paths.length > 0 || mounts.some(mayHoldData) || task.hasSlotVolumes ? await this.#awaitAdmission(task, paths, signal) : {}
    const owner = this.#ownerOf(task, { isGlobal })
    const named = Object.entries(volumes).map(([path, name]) => namedVolume(name, owner, path))
    const chosen = await this.#choose(
      task,
      owner,
      paths.filter((path) => volumes[path] === undefined),
      signal,
    )
    const attached = [...named, ...chosen]
    const others = mounts.filter(({ target }) => !attached.some(({ path }) => path === posix.resolve(target)))
    const baseMounts = engineMounts(others, { ...scopedOf(task.spec), cluster: host().cluster, volumeId: randomUUID(), existing })
    if (others.some(isAnonymousMount)) this.#unlabelled.set(task.id, task)
    if (attached.length === 0) return baseMounts
    this.#attached.set(task.id, attached)
    this.#hasAttached = true
    const anonymousAt = (path: string) =>
      paths.includes(path) ? undefined : mounts.filter(isAnonymousMount).find(({ target }) => posix.resolve(target) === path)
    return { ...baseMounts, Mounts: [...baseMounts.Mounts, ...attached.map((each) => mountOf(each, anonymousAt(each.path)))] }
  }

  /** Records the slot's volumes of a container that was started before the peer restarted. */
  async adopt(task: Assigned, container: Dockerode.ContainerInspectInfo): Promise<void> {
    const { engine } = this.#parts
    const owner = this.#ownerOf(task, { isGlobal: false })
    const paths = imagePathsOf(Object.keys(container.Config.Volumes ?? {}), task.spec.mounts)
    const anonymous = anonymousPathsOf(task).filter((path) => !paths.includes(path))
    const attached = paths.length === 0 ? [] : await adoptVolumes(engine, task, owner, paths, container)
    // With `none`, this only finds the volumes that are already labelled as a slot's. `find` labels the others.
    const labelled = anonymous.length === 0 ? [] : await adoptVolumes(engine, task, owner, anonymous, container, 'none')
    if (labelled.length < anonymous.length) this.#unlabelled.set(task.id, task)
    if (attached.length > 0) this.#attached.set(task.id, attached)
    const named = new Set(container.HostConfig.Mounts?.map(({ Source }) => Source))
    if ([...attached, ...labelled].some(({ source }) => !named.has(source))) this.#withAnonymous.add(task.id)
  }

  /**
   * Lists slot volumes for the leader, which manages all of them from now on.
   * @param slot `SERVICE.SLOT`. Default: all.
   */
  async find(slot: string | undefined, signal: AbortSignal): Promise<readonly FoundVolume[]> {
    const { engine, host } = this.#parts
    this.#isRecorded = true
    for (const container of slot === undefined && this.#unlabelled.size > 0 ? await this.#running(signal) : []) {
      const task = this.#unlabelled.get(this.#taskOf(container))
      if (task === undefined) continue
      const owner = this.#ownerOf(task, { isGlobal: false })
      this.#withAnonymous.add(task.id)
      await adoptVolumes(engine, task, owner, anonymousPathsOf(task), container, { [volumeLabel.anonymous]: 'true' })
      this.#unlabelled.delete(task.id)
    }
    return await findSlotVolumes(engine, host().cluster, slot, (container) => this.#taskOf(container), signal)
  }

  /** Waits until no container runs with the task's image volumes, and no leftover of its service may have its files or ports. */
  async awaitPredecessors(task: Successor, signal: AbortSignal): Promise<void> {
    const attached = this.#attached.get(task.id) ?? []
    if (attached.length === 0 && !mayCollideWithLeftover(task.spec)) return
    const isInTheWay = (container: Dockerode.ContainerInfo): boolean =>
      attached.some(({ source }) => isMountedIn([container], source)) ||
      (this.#isLeftover(container) && container.Labels[dockerLabels.service] === task.service)
    while ((await this.#running(signal)).some(isInTheWay)) await sleep(predecessorPollMs, undefined, { signal })
  }

  /** True if a slot's data is in an anonymous volume, which the engine would remove together with this task's container. */
  hasAnonymous(task: string): boolean {
    return this.#withAnonymous.has(task)
  }

  forget(task: string): void {
    this.#withAnonymous.delete(task)
    this.#unlabelled.delete(task)
    this.#attached.delete(task)
  }

  /**
   * Called after the task's container was removed. Unless the leader manages them, deletes its image volumes if a running
   * container of the slot has replaced them with its own.
   */
  async release(task: string): Promise<void> {
    const attached = this.#attached.get(task)
    this.forget(task)
    if (attached !== undefined && !this.#isRecorded) await dropSuperseded(this.#parts.engine, attached)
  }

  /** Removes all of this node's slot volumes. For a peer without a data directory, whose node never returns. */
  async removeAll(): Promise<void> {
    const { engine, node } = this.#parts
    if (!this.#hasAttached) return
    for (const { Name } of await readVolumes(engine, [volumeLabel.slot, `${dockerLabels.node}=${node}`]))
      await removeVolume(engine, Name)
  }

  /** Chooses volumes for the paths for which the leader has named none. */
  async #choose(
    task: Assigned,
    owner: SlotOwner,
    paths: readonly string[],
    signal: AbortSignal,
  ): Promise<readonly AttachedVolume[]> {
    if (paths.length === 0) return []
    const [ofSlot, running] = await Promise.all([volumesOfSlot(this.#parts.engine, owner, signal), this.#running(signal)])
    const wanted = running.filter((container) => !this.#isLeftover(container))
    return chooseVolumes(task, owner, paths, ofSlot, wanted)
  }

  async #awaitAdmission(
    task: Assigned,
    paths: readonly string[],
    signal: AbortSignal,
  ): Promise<Extract<Admission, { type: 'go' }>> {
    const { engine, host, logger } = this.#parts
    for (let pauseMs = retryBackoff.firstMs; ; pauseMs = Math.min(2 * pauseMs, retryBackoff.maxMs)) {
      let rejection: string | undefined
      try {
        const admission = await host().admit(task.id, paths, signal)
        if (admission.type === 'go') return admission
        rejection = admission.refusal
      } catch (error) {
        logger.debug({ task: task.id, why: messageOf(error) }, "the leader could not check a task's data")
        // An unreachable leader is retried. An unreachable engine throws here, so that the task can move to another node.
        await this.#running(signal)
      }
      if (rejection !== undefined) throw new SkeinError('ERR_SKEIN_TASK_REJECTED', rejection, { task: task.id })
      if (engine.isClosed) throw new Error('the docker driver is closed')
      await sleep(pauseMs, undefined, { signal })
    }
  }

  #ownerOf({ service, slot, spec }: Assigned, { isGlobal }: { readonly isGlobal: boolean }): SlotOwner {
    return {
      ...scopedOf(spec),
      cluster: this.#parts.host().cluster,
      node: this.#parts.node,
      slot: `${service}.${isGlobal ? 0 : slot}`,
    }
  }

  #running(signal: AbortSignal): Promise<readonly Dockerode.ContainerInfo[]> {
    return possibleUsers(this.#parts.engine, signal)
  }

  #isLeftover({ Names, Labels }: Dockerode.ContainerInfo): boolean {
    const isOwn = Labels?.[dockerLabels.node] === this.#parts.node && Names.includes(`/${Labels[dockerLabels.container]}`)
    return isOwn && !this.#parts.isWanted(this.#taskOf({ Names, Labels }))
  }

  #taskOf({ Names, Labels }: Pick<Dockerode.ContainerInfo, 'Names' | 'Labels'>): string {
    return this.#parts.lastTaskOf(Names[0]?.slice(1) ?? '') ?? Labels?.[dockerLabels.task] ?? ''
  }
}

/** Other tasks start beside a leftover, because its grace period may be long. */
function mayCollideWithLeftover(spec: Assigned['spec']): boolean {
  return !hasOwnAddress(spec) || claimsOfTask(spec).length > 0 || spec.mounts?.some(mayHoldData) === true
}

/** Whether the mount may have a binding: the cluster's record of which node has its data. */
function mayBeBound(mount: Mount): boolean {
  if (mount.type === 'files') return mount.copy !== undefined
  return mount.type === 'volume' ? mount.source !== undefined : mount.type === 'bind' && mount.createSource === true
}

/**
 * Whether the mount needs admission. The leader also assigns anonymous volumes, and reports the host paths that a task has left
 * on another node.
 */
function mayHoldData(mount: Mount): boolean {
  return mayBeBound(mount) || isAnonymousMount(mount) || (mount.type === 'bind' && !mount.readOnly && !isSystemPath(mount.source))
}

function isAnonymousMount(mount: Mount): mount is VolumeMount {
  return mount.type === 'volume' && mount.source === undefined && mount.readOnly !== true && isOnNodeDisk(mount)
}

function anonymousPathsOf({ spec }: Assigned): readonly string[] {
  return (spec.mounts ?? []).filter(isAnonymousMount).map(({ target }) => posix.resolve(target))
}
