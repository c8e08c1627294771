import type Dockerode from 'dockerode'
import { abortable } from '../../base/abort.js'
import { SkeinError } from '../../base/errors.js'
import type { LocalImage } from '../../model/image.js'
import type { Assigned } from '../driver.js'
import type { EngineStore, EngineStoreHost } from '../engine-store.js'
import type { Engine } from './engine.js'
import { Builds } from './image-build.js'
import { ImageLedger } from './image-ledger.js'
import { askRegistry, findImage, isInsecure } from './image-lookup.js'
import { pull } from './image-pull.js'
import { failureOf, inspectImage } from './image-requests.js'
import { type EngineMounts, engineMounts, listVolumes, removeVolume } from './volume-mounts.js'

export interface ReadyImage {
  /** What to create the container from: a reference or an id. */
  readonly name: string
  readonly info: Dockerode.ImageInspectInfo
}

interface SharedPull {
  readonly done: Promise<void>
  readonly abandoned: AbortController
  waiting: number
}

/** An image is protected for this long after a task asked for it. By then the task's container protects it. */
const untilCreatedMs = 5_000
/** The 32-bit architecture that a 64-bit machine also runs. */
const alsoRuns: Readonly<Record<string, string>> = { amd64: '386', arm64: 'arm' }

/** The images and volumes of one Docker engine. */
export class DockerStore implements EngineStore {
  readonly #engine: () => Engine
  /** The default serves a driver that is used without a peer. */
  #host: EngineStoreHost = { cluster: 'none', credentials: async () => undefined, progress: () => undefined }
  readonly #ledger = new ImageLedger(() => this.#host.cluster)
  readonly #builds = new Builds()
  readonly #pulls = new Map<string, SharedPull>()

  readonly calls: EngineStore['calls'] = {
    findImage: async ({ image }, signal) => findImage(this.#engine(), image, signal),
    askRegistry: async (question, signal) => askRegistry(this.#engine(), question, signal),
    isInsecure: async ({ registry }, signal) => isInsecure(this.#engine(), registry, signal),
    pruneImages: async ({ keep }, signal) => ({ isDone: await this.#ledger.prune(this.#engine(), keep, signal) }),
    startBuild: async (order) => this.#builds.start(this.#engine(), this.#ledger, order),
    feedBuild: async ({ build, offset, data }) => this.#builds.get(build).feed(offset, data),
    readBuild: async ({ build, from }) => this.#builds.get(build).read(from),
    endBuild: ({ build }) => this.#builds.end(build),
    listVolumes: async (_params, signal) => listVolumes(this.#engine(), this.#host.cluster, signal),
    removeVolume: async ({ name }, signal) => removeVolume(this.#engine(), name, signal),
  }

  constructor(engine: () => Engine) {
    this.#engine = engine
  }

  connect(host: EngineStoreHost): void {
    this.#host = host
  }

  mountsOf({ spec }: Assigned): EngineMounts {
    return engineMounts(spec.mounts ?? [], this.#host.cluster)
  }

  /** Pulls the task's image unless the engine has it. @throws {SkeinError} ERR_SKEIN_TASK_REJECTED */
  async ensureImage({ id, spec }: Assigned, signal: AbortSignal): Promise<ReadyImage> {
    const { image = '', localImage, container: { platform } = {} } = spec
    const engine = this.#engine()
    try {
      await abortable(this.#ledger.settled, signal, 'pull')
      const ready =
        localImage === undefined
          ? await this.#fetch(engine, image, platform, signal)
          : await findLocal(engine, localImage, signal)
      this.#ledger.hold(ready.info.Id, untilCreatedMs)
      const { Os, Arch } = await engine.version(signal)
      const wanted = platform ?? `${Os}/${Arch}`
      if (suits(ready.info, wanted)) return ready
      const remedy = 'use an image for that platform, or set the task’s platform on a node that emulates it'
      throw new Error(`wrong platform: it is built for ${ready.info.Os}/${ready.info.Architecture}, not for ${wanted}; ${remedy}`)
    } catch (error) {
      throw new SkeinError('ERR_SKEIN_TASK_REJECTED', `image ${image}: ${failureOf(error).why}`, { task: id })
    }
  }

  close(): Promise<void> {
    return this.#builds.close()
  }

  async #fetch(engine: Engine, name: string, platform: string | undefined, signal: AbortSignal): Promise<ReadyImage> {
    const present = await inspectImage(engine, name, signal)
    if (present !== undefined && (platform === undefined || suits(present, platform))) return { name, info: present }
    await this.#sharePull(engine, name, platform, signal)
    return { name, info: await engine.read(`/images/${name}/json`, { signal }) }
  }

  /** Tasks that need the same image share one pull. The pull is cancelled when the last of them stops waiting. */
  async #sharePull(engine: Engine, image: string, platform: string | undefined, signal: AbortSignal): Promise<void> {
    const key = `${image} ${platform}`
    let shared = this.#pulls.get(key)
    if (shared === undefined) {
      const abandoned = new AbortController()
      const work = () => pull(engine, this.#host, image, platform, abandoned.signal)
      shared = { abandoned, waiting: 0, done: this.#ledger.bring(engine, image, untilCreatedMs, abandoned.signal, work) }
      shared.done.catch(() => undefined) // the waiting tasks get the error, if any are left
      this.#pulls.set(key, shared)
    }
    shared.waiting++
    try {
      await abortable(shared.done, signal, 'pull')
    } finally {
      if (--shared.waiting === 0) {
        this.#pulls.delete(key)
        if (signal.aborted) shared.abandoned.abort()
      }
    }
  }
}

/** Prefers the ids that the tag had at deploy. The tag itself serves a node that received the image later. */
async function findLocal(engine: Engine, { name, ids }: LocalImage, signal: AbortSignal): Promise<ReadyImage> {
  const pinned = new Set(Object.values(ids).filter((id) => id !== ''))
  const tagged = await inspectImage(engine, name, signal)
  if (tagged !== undefined && pinned.has(tagged.Id)) return { name, info: tagged }
  for (const id of pinned) {
    const info = await inspectImage(engine, id, signal)
    if (info !== undefined) return { name: id, info }
  }
  if (tagged !== undefined) return { name, info: tagged }
  const holders = Object.keys(ids).filter((node) => ids[node] !== '')
  throw new Error(
    `not found on this node; at deploy only ${holders.slice(0, 3).join(', ')} had it. Load it here, or push it to a registry and deploy again`,
  )
}

/** Other spellings of architectures that the engine accepts. */
const architectures: Readonly<Record<string, string>> = { x86_64: 'amd64', aarch64: 'arm64', armhf: 'arm', i386: '386' }

function suits({ Os, Architecture }: Dockerode.ImageInspectInfo, platform: string): boolean {
  const [os, given] = platform.split('/')
  if (given === undefined || !Architecture) return true
  const wanted = architectures[given] ?? given
  return Os === os && [wanted, alsoRuns[wanted]].includes(architectures[Architecture] ?? Architecture)
}
