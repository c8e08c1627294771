/**
 * The Docker driver's handling of images on one node. It gets a task's image from a registry, from the cluster's blob store or
 * from the local engine, and serves the leader's calls about images, builds and volumes.
 *
 * A namespace other than `default` may only use an image that was lent to it, which means tagged with a name of that namespace.
 */

import { tmpdir } from 'node:os'
import type Dockerode from 'dockerode'
import { abortable } from '../../../../base/async/abort.js'
import { messageOf, SkeinError } from '../../../../base/errors.js'
import { type LocalImage, parseImage } from '../../../../model/data/image.js'
import { engineNameOf } from '../../../../model/data/stored-image.js'
import { driverPhrases } from '../../../../model/legacy-text/tasks.js'
import type { HostProblem } from '../../../../model/nodes/host-problem.js'
import type { LimitController } from '../../../../model/nodes/limit-controllers.js'
import { type Scoped, scopedImage, scopedOf } from '../../../../model/tenants/scope.js'
import type { Assigned } from '../../driver.js'
import type { EngineCalls, EngineStore, EngineStoreHost } from '../../engine-store.js'
import { listProcesses, signalContainers } from '../access/processes.js'
import type { BuildJob } from '../build/builders.js'
import { Builds } from '../build/builds.js'
import { BuildCache } from '../build/cache.js'
import type { DockerData } from '../data/docker-data.js'
import type { HolderContainers } from '../data/holders.js'
import type { EngineDisk } from '../disk/engine-disk.js'
import type { Engine } from '../engine.js'
import { listContainers } from '../host/list-containers.js'
import { describeOtherNodes } from '../host/other-nodes.js'
import { surveyHost } from '../host/survey-host.js'
import { listUnnamedVolumes } from '../host/unnamed-volumes.js'
import { inspectData } from '../inspect-data.js'
import type { RetainedContainers } from '../reuse/retained-containers.js'
import { listSlotVolumes } from '../slot-volumes.js'
import type { TaskData } from '../task-data.js'
import { listVolumes, removeVolume } from '../volume-mounts.js'
import { type CredentialHelpers, queryCredentialHelper } from './credential-helpers.js'
import { ImageLedger } from './image-ledger.js'
import { loadImage } from './image-load.js'
import { accessOf, checkLogin, findImage, isInsecure, queryRegistry } from './image-lookup.js'
import { markerTagOf, variantName } from './image-marks.js'
import { describedAs, fitOf, forPlatform, type ReadyImage, variantFor } from './image-platform.js'
import { pullImage } from './image-pull.js'
import { failureOf, hasContainerdStore, inspectImage, tagImage } from './image-requests.js'
import { PlatformMisses } from './platform-misses.js'
import { lendImage, pinForTenant } from './tenant-images.js'

/** What the store needs from the running driver. It is looked up on each use, because each start of the peer has its own driver. */
export interface StoreDriver {
  readonly engine: Engine
  readonly dir: string | undefined
  readonly disk: Pick<EngineDisk, 'calls' | 'inspector' | 'retired'>
  readonly data: Pick<TaskData, 'find'>
  readonly retained: Pick<RetainedContainers, 'freeVolume'>
  readonly holders: Pick<HolderContainers, 'hold'>
  checkHost(): Promise<readonly HostProblem[]>
  surveyNetworks(signal: AbortSignal, hosts?: readonly string[]): Promise<EngineCalls['surveyNetworks'][1]>
  missingControllers(): Promise<readonly LimitController[]>
  transfers(): Promise<DockerData>
  withBuildNetwork(
    owner: Scoped,
    job: Pick<BuildJob, 'build' | 'blocksMetadata'>,
    work: (network: string) => Promise<void>,
  ): Promise<void>
}

/** Identifies to the leader which tasks are waiting for a pull. */
interface Requester {
  /** As the task's spec names it. */
  readonly image: string
  readonly namespace: string | undefined
}

interface SharedPull {
  readonly done: Promise<void>
  readonly abandoned: AbortController
  waiting: number
}

/** An image is protected from pruning for this long after a task asked for it. By then the task's container protects it. */
const untilCreatedMs = 5_000

/** The images and volumes of one Docker engine. */
export class DockerStore implements EngineStore {
  readonly #driver: () => StoreDriver
  /** The default serves a driver that is used without a peer. */
  #host: EngineStoreHost = {
    cluster: 'none',
    node: 'none',
    admit: async () => ({ type: 'go', existing: [], isGlobal: false }),
    credentials: async () => undefined,
    progress: () => undefined,
  }
  /**
   * Garbage-collects images. `bring` runs a pull or load and tags the result as this cluster's, `hold` protects an image for a
   * time, and `settled` resolves when no removal is under way.
   */
  readonly #ledger = new ImageLedger(() => this.#host.cluster)
  readonly #builds = new Builds()
  readonly #cache = new BuildCache(() => this.#driver().dir)
  readonly #helpers: CredentialHelpers
  /** The last queued load from the cluster's blob store, by image name. */
  readonly #loads = new Map<string, Promise<unknown>>()
  readonly #misses = new PlatformMisses()
  readonly #pulls = new Map<string, SharedPull>()

  readonly calls: EngineStore['calls'] = {
    findImage: async (question, signal) => findImage(this.#engine(), this.#host.cluster, question, signal),
    checkHost: async () => this.#driver().checkHost(),
    checkLogin: async (login, signal) => checkLogin(this.#engine(), login, signal),
    askRegistry: async (question, signal) => {
      try {
        // With `isHelped`, the leader allows this node's Docker credential helpers.
        const helped =
          question.isHelped && (await queryCredentialHelper(this.#helpers, parseImage(question.image).registry, signal))
        return await queryRegistry(this.#engine(), { ...question, ...(helped && { credentials: helped }) }, signal)
      } catch (error) {
        if (signal.aborted) throw error
        return { type: 'unreachable', why: messageOf(error) }
      }
    },
    isInsecure: async ({ registry }, signal) => isInsecure(this.#engine(), registry, signal),
    pruneImages: async (wanted, signal) => ({
      isDone: await this.#ledger.prune(this.#engine(), wanted, signal),
    }),
    startBuild: async (order) =>
      this.#builds.start(
        {
          engine: this.#engine(),
          cluster: this.#host.cluster,
          ledger: this.#ledger,
          cache: this.#cache,
          helpers: this.#helpers,
          scratchDir: async () => (await this.#host.scratchDir?.()) ?? tmpdir(),
          withNetwork: (job, work) => this.#driver().withBuildNetwork(scopedOf(job), job, work),
        },
        order,
      ),
    feedBuild: async ({ build, offset, data }) => this.#builds.get(build).feed(offset, data),
    readBuild: async ({ build, from }) => this.#builds.get(build).read(from),
    readBuilt: async ({ build, ...part }) => this.#builds.get(build).readBuilt(part),
    endBuild: ({ build }) => this.#builds.end(build),
    listContainers: async ({ service }, signal) => listContainers(this.#engine(), this.#host.node, service, signal),
    surveyNetworks: async ({ hosts }, signal) => this.#driver().surveyNetworks(signal, hosts),
    surveyHost: async (_params, signal) => ({
      ...(await surveyHost(this.#engine(), signal)),
      unenforced: await this.#driver().missingControllers(),
    }),
    listUnnamedVolumes: async ({ project }, signal) => listUnnamedVolumes(this.#engine(), project, signal),
    signalContainers: async (order, signal) => signalContainers(this.#engine(), { ...order, node: this.#host.node }, signal),
    listProcesses: async ({ service }, signal) => listProcesses(this.#engine(), { service, node: this.#host.node }, signal),
    listVolumes: async (_params, signal) => listVolumes(this.#engine(), this.#host.cluster, signal),
    inspectData: async ({ sources }, signal) => inspectData(this.#engine(), this.#host, sources, signal),
    listSlotVolumes: async (_params, signal) => listSlotVolumes(this.#engine(), this.#host.cluster, signal),
    removeVolume: async ({ name }, signal) => {
      await this.#driver().retained.freeVolume(name)
      return await removeVolume(this.#engine(), name, signal).catch(async (error: SkeinError<'ERR_SKEIN_PRECONDITION'>) => {
        const users = await describeOtherNodes(this.#engine(), this.#host.node, name).catch(() => undefined)
        throw users === undefined ? error : new SkeinError(error.code, `volume ${name} is in use. ${users}`, error.detail)
      })
    },
  }

  /** The calls that move, snapshot and restore volumes. */
  readonly data: NonNullable<EngineStore['data']> = async () => ({
    ...(await this.#driver().transfers()).calls,
    fetchImage: async ({ task, spec, withVolumes }, signal) => {
      const { info } = await this.ensureImage({ id: task, spec }, signal)
      return withVolumes ? Object.keys(info.Config?.Volumes ?? {}) : null
    },
  })

  readonly disk: NonNullable<EngineStore['disk']> = () => this.#driver().disk.calls

  /** The calls about volumes that belong to one replica: anonymous volumes, and those for an image's VOLUME paths. */
  readonly slots: NonNullable<EngineStore['slots']> = () => ({
    findSlotVolumes: ({ slot }, signal) => this.#driver().data.find(slot, signal),
    lookAtVolumes: (question, signal) => this.#driver().disk.inspector.at(question, signal),
    holdVolumes: ({ names }, signal) => this.#driver().holders.hold(names, signal),
    noteRetired: ({ names }) =>
      this.#driver()
        .disk.retired.record(names)
        .then(() => null),
  })

  constructor(driver: () => StoreDriver, helpers: CredentialHelpers = {}) {
    this.#helpers = helpers
    this.#driver = driver
  }

  #engine(): Engine {
    return this.#driver().engine
  }

  connect(host: EngineStoreHost): void {
    // A credential helper acts with the node's permissions, so only the `default` namespace may use it.
    const credentials: EngineStoreHost['credentials'] = async (image, signal, namespace) =>
      (namespace === undefined ? await queryCredentialHelper(this.#helpers, parseImage(image).registry, signal) : undefined) ??
      (await host.credentials(image, signal, namespace))
    this.#host = { ...host, credentials }
  }

  get host(): EngineStoreHost {
    return this.#host
  }

  /** Pulls the task's image unless the engine has it. @throws {SkeinError} ERR_SKEIN_TASK_REJECTED */
  async ensureImage({ id, spec }: Pick<Assigned, 'id' | 'spec'>, signal: AbortSignal): Promise<ReadyImage> {
    const { image = '', localImage, container: { platform } = {} } = spec
    const engine = this.#engine()
    try {
      await abortable(this.#ledger.settled, signal, 'pull')
      const { Os, Arch } = await engine.version(signal)
      const wanted = platform ?? `${Os}/${Arch}`
      // Without `localImage`, the image comes from a registry. With `stored`, a digest, it comes from the cluster's blob store.
      // Otherwise it must already be in this engine.
      const findUnpulled = ({ stored, ...local }: LocalImage): Promise<ReadyImage> =>
        stored === undefined
          ? findLocal(engine, spec, local, this.#host.nodeName?.(), signal)
          : this.#enqueueLoad(engine, id, spec, { ...local, stored }, signal)
      const ready =
        localImage === undefined
          ? await this.#fetchFor(spec, engine, image, platform, `${Os}/${Arch}`, signal)
          : await forPlatform(engine, await findUnpulled(localImage), wanted, signal)
      this.#ledger.hold(ready.info.Id, untilCreatedMs)
      // The fit is `exact`, `runs` (a 32-bit image on its 64-bit platform) or `none`.
      if (fitOf(ready.info, wanted) !== 'none') return ready
      const hint = 'use an image for that platform, or set the task’s platform on a node that emulates it'
      throw new Error(
        `${driverPhrases.wrongPlatform}: it is built for ${ready.info.Os}/${ready.info.Architecture}, not for ${wanted}; ${hint}`,
      )
    } catch (error) {
      throw new SkeinError('ERR_SKEIN_TASK_REJECTED', driverPhrases.image(image, failureOf(error).why), { task: id })
    }
  }

  close(): Promise<void> {
    return this.#builds.close()
  }

  /** A task that finds a load under way waits for it, and loads only if that one was cancelled or has failed. */
  async #enqueueLoad(
    engine: Engine,
    task: string,
    owner: Scoped,
    pin: LocalImage & { readonly stored: string },
    signal: AbortSignal,
  ): Promise<ReadyImage> {
    const name = engineNameOf(owner, pin)
    const load = async (): Promise<ReadyImage> => {
      const { blobs, cluster } = this.#host
      const present = await inspectImage(engine, name, signal)
      if (present !== undefined) return { name, info: present }
      if (blobs === undefined) throw new Error('only the driver of a peer can load an image that the cluster stores')
      const progress = (message: string): void => this.#host.progress(pin.name, message, owner.namespace)
      const job = { engine, blobs, task, digest: pin.stored, name, progress, signal }
      await this.#ledger.bring(engine, name, untilCreatedMs, signal, () => loadImage(job))
      const info = await engine.read<Dockerode.ImageInspectInfo>(`/images/${name}/json`, { signal })
      await tagImage(engine, info.Id, markerTagOf(cluster, 'lent', info.Id, name), signal)
      return { name, info }
    }
    const queued = (this.#loads.get(name) ?? Promise.resolve()).then(load, load)
    this.#loads.set(name, queued)
    const forget = (): boolean => this.#loads.get(name) === queued && this.#loads.delete(name)
    return await abortable(queued.finally(forget), signal, 'load')
  }

  /**
   * Gets a registry image for `owner`. A namespace must first prove its access at the registry, unless the image was already lent
   * to it on this node.
   */
  async #fetchFor(
    owner: Scoped,
    engine: Engine,
    image: string,
    platform: string | undefined,
    enginePlatform: string,
    signal: AbortSignal,
  ): Promise<ReadyImage> {
    const requester = { image, namespace: owner.namespace }
    if (owner.namespace === undefined) return await this.#fetch(requester, engine, image, platform, enginePlatform, signal)
    const lent = await findPulled(engine, scopedImage(owner, image), signal)
    const present = lent && (await forPlatform(engine, lent, platform ?? enginePlatform, signal))
    if (present !== undefined && fitOf(present.info, platform ?? enginePlatform) !== 'none') return present
    const pinned = await pinForTenant(engine, image, await this.#host.credentials(image, signal, owner.namespace), signal)
    const ready = await this.#fetch(requester, engine, pinned, platform, enginePlatform, signal)
    this.#ledger.hold(ready.info.Id, untilCreatedMs)
    await lendImage({ engine, cluster: this.#host.cluster }, owner, { id: ready.info.Id, name: image }, signal)
    return ready
  }

  /** Gets a registry image, and pulls it only if the engine has no suitable one. `platform` is set if the task's spec names one. */
  async #fetch(
    requester: Requester,
    engine: Engine,
    name: string,
    platform: string | undefined,
    enginePlatform: string,
    signal: AbortSignal,
  ): Promise<ReadyImage> {
    const wanted = platform ?? enginePlatform
    const findReady = async (): Promise<ReadyImage | undefined> => {
      const found = await findPulled(engine, name, signal)
      return found && (await forPlatform(engine, found, wanted, signal))
    }
    const present = await findReady()
    if (present !== undefined && fitOf(present.info, wanted) === 'exact') return present
    // A pull of a bare tag would replace an image that the user has put there.
    if (present !== undefined && platform === undefined && !name.includes('@')) return present
    const key = `${name} ${platform} ${requester.namespace}`
    const isUsable = present !== undefined && (platform === undefined || fitOf(present.info, wanted) !== 'none')
    const miss = this.#misses.get(key)
    if (miss !== undefined && present !== undefined && (isUsable || miss.error === undefined)) return present
    if (miss?.error !== undefined) throw miss.error
    // The classic store holds one image per digest, so the images for the engine's platform and for another must not replace each
    // other.
    const isSecond = present !== undefined || wanted !== enginePlatform
    const variant = isSecond ? await this.#fetchVariant(requester, engine, name, wanted, signal) : undefined
    if (typeof variant === 'object') return variant
    let isCertain = name.includes('@') && variant !== 'unknown'
    try {
      await this.#sharePull(requester, engine, name, platform, signal)
    } catch (error) {
      if (isCertain) this.#misses.record(key, error)
      if (!isUsable || signal.aborted) throw error
      isCertain = false
    }
    const pulled = await findReady()
    if (pulled === undefined) throw new Error('the image was removed during its pull')
    if (isCertain && fitOf(pulled.info, wanted) !== 'exact') this.#misses.record(key)
    return pulled
  }

  /**
   * Pulls one platform of an index by its own digest. Undefined for containerd's store, and if the registry lists no such
   * platform. `unknown` if the registry has not responded.
   */
  async #fetchVariant(
    requester: Requester,
    engine: Engine,
    image: string,
    platform: string,
    signal: AbortSignal,
  ): Promise<ReadyImage | 'unknown' | undefined> {
    const reference = parseImage(image)
    if (reference.digest === undefined || (await hasContainerdStore(engine, signal))) return undefined
    const name = variantName(this.#host.cluster, image, platform)
    if ((await inspectImage(engine, name, signal)) === undefined) {
      const { listVariants } = await import('./registry-client.js')
      const access = await accessOf(
        engine,
        reference.registry,
        await this.#host.credentials(requester.image, signal, requester.namespace),
        signal,
      )
      const variants = access ? await listVariants(reference, access) : []
      if (variants === undefined) return 'unknown'
      const variant = variantFor(variants, platform)
      if (variant === undefined) return undefined
      const pinned = image.replace(/@.*/, `@${variant.digest}`)
      await this.#sharePull(requester, engine, pinned, undefined, signal)
      await tagImage(engine, pinned, name, signal)
    }
    return { name, info: describedAs(await engine.read(`/images/${name}/json`, { signal }), platform) }
  }

  /** The tasks of a namespace that need the same image share one pull. It is cancelled when the last of them stops waiting. */
  async #sharePull(
    { image: taskImage, namespace }: Requester,
    engine: Engine,
    image: string,
    platform: string | undefined,
    signal: AbortSignal,
  ): Promise<void> {
    const key = `${image} ${platform} ${namespace ?? ''}`
    let shared = this.#pulls.get(key)
    if (shared === undefined) {
      const abandoned = new AbortController()
      const host = {
        credentials: () => this.#host.credentials(taskImage, abandoned.signal, namespace),
        progress: (_image: string, message: string) => this.#host.progress(taskImage, message, namespace),
      }
      const work = () => pullImage(engine, host, image, platform, abandoned.signal)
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

/**
 * Finds an image by its reference, or else by its digest alone. In containerd's store the id is the digest, and an image loses
 * its repository's name when the tag moves to another image.
 */
async function findPulled(engine: Engine, image: string, signal: AbortSignal): Promise<ReadyImage | undefined> {
  const { digest } = parseImage(image)
  for (const name of digest === undefined ? [image] : [image, digest]) {
    const info = await inspectImage(engine, name, signal)
    if (info !== undefined) return { name, info }
  }
  return undefined
}

/**
 * Finds an image that was deployed from a node's engine, without a registry. Prefers the ids that its tag had at deploy time. A
 * node that received the image later falls back on the tag.
 */
async function findLocal(
  engine: Engine,
  owner: Scoped,
  { name: inputName, ids }: LocalImage,
  node: string | undefined,
  signal: AbortSignal,
): Promise<ReadyImage> {
  const name = scopedImage(owner, inputName)
  // `ids` has the image's id on each node at deploy time, or '' where the node lacked it.
  const pinned = new Set(Object.values(ids).filter((id) => id !== ''))
  const tagged = await inspectImage(engine, name, signal)
  if (tagged !== undefined && pinned.has(tagged.Id)) return { name, info: tagged }
  for (const id of pinned) {
    const info = await inspectImage(engine, scopedImage(owner, id), signal)
    if (info !== undefined) return { name: scopedImage(owner, id), info }
  }
  if (tagged !== undefined && node !== undefined && Object.hasOwn(ids, node) && ids[node] !== '')
    throw new Error('not found as it was deployed: it was removed, and its tag names another image; deploy again to run that one')
  if (tagged !== undefined) return { name, info: tagged }
  const holders = Object.keys(ids).filter((node) => ids[node] !== '')
  throw new Error(
    `not found on this node; at deploy only ${holders.slice(0, 3).join(', ')} had it. Load it here, or push it to a registry and deploy again`,
  )
}
