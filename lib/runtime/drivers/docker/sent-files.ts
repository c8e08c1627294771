/**
 * Mounts sent files, the local files that a deploy uploads, into one node's containers. They are unpacked into Docker volumes,
 * and bind-mounted by their host path inside the volume.
 *
 * A read-only version has a volume that is removed with its last task. A "copy" is a volume that tasks may write to. It is kept,
 * new versions are merged into it, and it is checked for data written by tasks, which is reported to the leader.
 */
import { randomUUID } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { posix } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type Dockerode from 'dockerode'
import { limitConcurrency } from '../../../base/async/limit-concurrency.js'
import { messageOf } from '../../../base/errors.js'
import { copyPathOf, type FilesReport, filesVolumeOf, isFilesVolume, reportedPathsMax } from '../../../model/data/files.js'
import type { FilesMount } from '../../../model/data/mount.js'
import { rootName } from '../../files/sent-archive.js'
import type { Assigned, DriverHost } from '../driver.js'
import type { WatchedCopy } from './copy-watch.js'
import { type Engine, ignoreStatuses, statusOf } from './engine.js'
import type { CopyLocation } from './files-copy.js'
import { dockerLabels, volumeLabel } from './labels.js'
import { type EngineMounts, readVolumes } from './volume-mounts.js'

export interface SentFilesParts extends Pick<DriverHost, 'node' | 'logger' | 'blobs' | 'reportFiles'> {
  readonly engine: Engine
  cluster(): string
}

/** One task's use of one volume. */
interface Use {
  readonly task: Assigned
  readonly image: string
  /**
   * Its `digest` identifies the version of the files. Its `copy` names the writable copy, and is undefined for a read-only
   * version.
   */
  readonly mount: FilesMount
  readonly volume: string
  /**
   * Where the task's container also mounts the whole volume, which protects it from `docker volume prune`. Undefined for a mount
   * with a `subpath`.
   */
  readonly at: string | undefined
  /** Set when the task starts. */
  container?: string
}

interface Volume {
  readonly serially: ReturnType<typeof limitConcurrency>
  readonly uses: Set<Use>
  /** The version that the volume was last seen to have. */
  digest?: string | undefined
  /** Ends the checks of a copy. */
  watch?: AbortController
}

const volumesAt = '/.skein-files'
/**
 * How to wait for another peer on the same engine that has a volume open. A helper container older than `maxMs` was left by a
 * peer that crashed.
 */
const otherPeerWait = { pollMs: 200, maxMs: 600_000 }

export class SentFiles {
  readonly #parts: SentFilesParts
  readonly #volumes = new Map<string, Volume>()
  readonly #inOrder = limitConcurrency(1)
  readonly #uses = new Map<string, readonly Use[]>()

  constructor(parts: SentFilesParts) {
    this.#parts = parts
  }

  /**
   * Returns the task's mounts, after filling any new volumes. An existing copy is updated only in `beforeStart`, because the
   * previous task may still be writing to it.
   */
  async mountsOf(task: Assigned, image: string, signal: AbortSignal): Promise<Pick<EngineMounts, 'Mounts' | 'Binds'>> {
    const own = task.spec.mounts?.find((mount) => mount.type === 'volume' && isFilesVolume(mount.source ?? ''))
    if (own !== undefined) throw new Error(`the volume at ${own.target} holds sent files, and cannot be mounted by its name`)
    const mounts = { Mounts: [] as Dockerode.MountSettings[], Binds: [] as string[] }
    for (const use of this.#register(task, image)) {
      const { mount, volume, at } = use
      await this.#update(use, 'if-new', signal)
      const { Mountpoint } = await this.#parts.engine.read<Dockerode.VolumeInspectInfo>(`/volumes/${volume}`, { signal })
      const Source = posix.join(Mountpoint, rootName, mount.subpath ?? '')
      const ReadOnly = mount.readOnly === true
      // Only the short form creates a missing path.
      if (at === undefined) mounts.Binds.push(`${Source}:${mount.target}:${ReadOnly ? 'ro' : 'rw'}`)
      else
        mounts.Mounts.push(
          { Type: 'bind', Source, Target: mount.target, ReadOnly },
          { ...this.#mountOf(use, at), ReadOnly: true },
        )
    }
    return mounts
  }

  adopt(task: Assigned, image: string, container: string): void {
    for (const use of this.#register(task, image)) this.#started(use, container)
  }

  /** Called once the task's predecessors have stopped. */
  async beforeStart(task: Assigned, container: string, signal: AbortSignal): Promise<void> {
    for (const use of this.#uses.get(task.id) ?? []) {
      await this.#update(use, 'always', signal)
      this.#started(use, container)
      if (use.at === undefined || use.mount.copy === undefined) continue
      // An import can put anything into the volume, and the engine would follow a link on the host.
      const { rootTypeOf } = await import('./files-copy.js')
      const type = await rootTypeOf({ engine: this.#parts.engine, container, at: use.at, signal })
      if (type !== 'file' && type !== 'directory')
        throw new Error(`the copy of ${use.mount.source} has no ${rootName} at its top`)
    }
  }

  /** Calls `dispose`, which removes the task's container, and gives up the task's volumes. */
  async release(task: Assigned, container: string | undefined, dispose: () => Promise<void>): Promise<void> {
    const uses = this.#uses.get(task.id) ?? []
    this.#uses.delete(task.id)
    const logFailure = (error: unknown): void =>
      this.#parts.logger.warn({ why: messageOf(error) }, 'could not tidy up sent files')
    for (const use of uses) this.#volume(use).uses.delete(use)
    const reports = new Map<string, FilesReport>()
    for (const use of uses.filter(isStarted)) {
      this.#watch(use)
      const report = container === undefined ? undefined : await this.#lastCheck(use, container).catch(logFailure)
      if (report) reports.set(use.volume, report)
    }
    await dispose()
    for (const report of reports.values()) void this.#report(task, report)
    for (const use of uses) await (use.mount.copy === undefined ? this.#drop(use.volume) : this.#revert(use)).catch(logFailure)
  }

  /** Removes the read-only versions that an earlier peer has left. */
  async sweep(): Promise<void> {
    const { engine, node } = this.#parts
    for (const { Name } of await readVolumes(engine, [volumeLabel.files, `${dockerLabels.node}=${node}`])) await this.#drop(Name)
  }

  close(): void {
    for (const { watch } of this.#volumes.values()) watch?.abort()
  }

  /** Sends reports one at a time, so that an older check never overwrites a newer one. */
  #report(task: Assigned, report: FilesReport): Promise<boolean> {
    return this.#inOrder(async () => (await this.#parts.reportFiles?.(task.id, report)) ?? false)
  }

  #started(use: Use, container: string): void {
    use.container = container
    this.#watch(use)
  }

  /** Restarts the checks for data in a copy, using a started task that may write to it. */
  #watch(changed: Use): void {
    const volume = this.#volume(changed)
    volume.watch?.abort()
    const use = [...volume.uses].findLast((each) => isStarted(each) && !each.mount.readOnly)
    const { engine, reportFiles } = this.#parts
    if (use?.mount.copy === undefined || reportFiles === undefined) return
    const { task, at, container = '' } = use
    const { source, copy } = use.mount
    volume.watch = new AbortController()
    const { signal } = volume.watch
    // To read from a container, the engine repeats all its mounts. With shared mounts of the host, some engines leak those.
    const isReadable = at !== undefined && !task.spec.mounts?.some(({ type }) => type === 'bind')
    const copyToWatch: WatchedCopy = {
      source,
      open: (work) =>
        volume.serially(() =>
          isReadable ? work({ engine, container, at, signal }) : this.#withHelperContainer(use, work, signal),
        ),
      report: (isData) => this.#report(task, { type: 'checked', copy, isData }),
    }
    void import('./copy-watch.js').then(
      ({ watchCopy }) => watchCopy(copyToWatch, signal),
      (error: unknown) => this.#parts.logger.warn({ why: messageOf(error) }, 'sent files are not watched for data'),
    )
  }

  #register(task: Assigned, image: string): readonly Use[] {
    const mounts = task.spec.mounts?.filter((mount) => mount.type === 'files') ?? []
    const uses = mounts.map((mount, index) => {
      const volume = filesVolumeOf(task.spec, copyPathOf(mount.copy ?? `${this.#parts.node} ${mount.digest}`))
      return {
        task,
        image,
        mount,
        volume,
        at: mount.subpath === undefined ? `${volumesAt}/${index}` : undefined,
      }
    })
    if (uses.length > 0) this.#uses.set(task.id, uses)
    for (const use of uses) this.#volume(use).uses.add(use)
    return uses
  }

  #volume({ volume: name }: Pick<Use, 'volume'>): Volume {
    const volume = this.#volumes.get(name) ?? { serially: limitConcurrency(1), uses: new Set() }
    this.#volumes.set(name, volume)
    return volume
  }

  /**
   * Merges the task's version of the files into its volume, and reports the paths at which the tasks' changes were kept. With
   * `if-new`, a copy that already has files is left alone.
   */
  async #update(use: Use, when: 'if-new' | 'always', signal?: AbortSignal): Promise<void> {
    const { task, mount } = use
    const { source, digest, copy } = mount
    const volume = this.#volume(use)
    const isMounted = (): boolean => when === 'always' || [...volume.uses].some(isStarted)
    const merge = async (location: CopyLocation): Promise<void> => {
      const { stateOf, mergeInto } = await import('./files-copy.js')
      const state = await stateOf(location)
      volume.digest = state.digest
      if (digest === undefined || state.digest === digest) return
      if (when === 'if-new' && copy !== undefined && state.base.length > 0) return
      volume.digest = undefined
      const { blobs } = this.#parts
      if (blobs === undefined) throw new Error('this driver has no peer from which to get files')
      const file = await blobs.file(task.id, digest, signal ?? AbortSignal.timeout(otherPeerWait.maxMs))
      try {
        const retained = await mergeInto(location, state, { name: source, digest, archive: () => createReadStream(file.path) })
        volume.digest = digest
        const report = { type: 'kept', source, paths: retained.slice(0, reportedPathsMax), count: retained.length } as const
        if (retained.length > 0) void this.#parts.reportFiles?.(task.id, report)
      } finally {
        await file[Symbol.asyncDispose]()
      }
    }
    try {
      await volume.serially(async () => {
        // The cached digest is valid only while a container keeps the volume from being removed or replaced.
        if (!(isMounted() && volume.digest === (digest ?? volume.digest))) await this.#withHelperContainer(use, merge, signal)
      })
    } catch (cause) {
      if (signal?.aborted) throw cause
      throw new Error(`the files ${source} for ${mount.target}: ${messageOf(cause)}`, { cause })
    }
  }

  /**
   * Runs `work` with a helper container that mounts the volume and never starts. Its fixed name acts as a lock against other
   * peers on this engine.
   */
  async #withHelperContainer(use: Use, work: (location: CopyLocation) => Promise<void>, signal?: AbortSignal): Promise<void> {
    const { engine, node } = this.#parts
    const name = `${use.volume}-open`
    const body = {
      Image: use.image,
      Entrypoint: ['none'],
      Labels: { [dockerLabels.node]: node, [dockerLabels.task]: use.task.id, [dockerLabels.container]: name },
      HostConfig: { NetworkMode: 'none', Mounts: [this.#mountOf(use, volumesAt)] },
    }
    const remove = (id: string) =>
      engine.call('DELETE', `/containers/${id}`, { query: { v: true } }).catch(ignoreStatuses(404, 409))
    for (;;) {
      signal?.throwIfAborted()
      const created = await engine
        .call<{ Id: string }>('POST', '/containers/create', { query: { name }, body })
        .catch((error) => {
          if (statusOf(error) !== 409) throw error
        })
      if (created !== undefined)
        return await work({ engine, container: created.Id, at: volumesAt, ...(signal && { signal }) }).finally(() =>
          remove(created.Id),
        )
      const other = await engine.read<Dockerode.ContainerInspectInfo>(`/containers/${name}/json`).catch(ignoreStatuses(404))
      if (
        other &&
        (other.Config.Labels[dockerLabels.node] === node || Date.now() - Date.parse(other.Created) > otherPeerWait.maxMs)
      )
        await remove(other.Id)
      await sleep(otherPeerWait.pollMs)
    }
  }

  #mountOf({ mount, volume }: Use, at: string): Dockerode.MountSettings {
    const Labels =
      mount.copy === undefined
        ? { [dockerLabels.node]: this.#parts.node, [volumeLabel.files]: mount.digest ?? '' }
        : { [volumeLabel.cluster]: this.#parts.cluster(), [volumeLabel.id]: randomUUID() }
    const VolumeOptions = { NoCopy: true, Labels, DriverConfig: { Name: 'local', Options: {} } }
    return { Type: 'volume', Source: volume, Target: at, VolumeOptions }
  }

  /** Checks whether tasks have changed a copy, once its last task has ended. Otherwise resolves with undefined. */
  async #lastCheck(use: Use, container: string): Promise<FilesReport | undefined> {
    const { uses } = this.#volume(use)
    const { copy } = use.mount
    if (copy === undefined || uses.size > 0) return undefined
    const { isUnchanged } = await import('./files-copy.js')
    if (use.at !== undefined && (await isUnchanged({ engine: this.#parts.engine, container, at: use.at })))
      return uses.size === 0 ? { type: 'unchanged', copy } : undefined
    return { type: 'checked', copy, isData: true }
  }

  /** A failed start-first update leaves its old task running. That task gets its own version back. */
  async #revert(use: Use): Promise<void> {
    const { uses, digest } = this.#volume(use)
    const [first] = [...uses].filter(isStarted)
    if (first !== undefined && ![...uses].some(({ mount }) => mount.digest === digest)) await this.#update(first, 'always')
    if (uses.size === 0) this.#volumes.delete(use.volume)
  }

  async #drop(name: string): Promise<void> {
    const volume = this.#volume({ volume: name })
    await volume.serially(async () => {
      if (volume.uses.size > 0) return
      await this.#parts.engine.call('DELETE', `/volumes/${name}`).catch(ignoreStatuses(404, 409))
      if (volume.uses.size === 0) this.#volumes.delete(name)
    })
  }
}

function isStarted({ container }: Use): boolean {
  return container !== undefined
}
