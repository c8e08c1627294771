/**
 * Runs image builds on this node's Docker engine for remote clients. A client starts a build, uploads the context in pieces and
 * polls the output. The image is then tagged, and optionally pushed to a registry or saved as layers for the cluster's own image
 * store. A tenant is a namespace other than `default`; its images get namespace-scoped names on the shared engine.
 */
import { open } from 'node:fs/promises'
import { addAbortSignal, PassThrough } from 'node:stream'
import { SkeinError } from '../../../../base/errors.js'
import { parseImage, readImage } from '../../../../model/data/image.js'
import type { BuildOutput, SavedBuild } from '../../../../model/data/image-build.js'
import { engineNameOf } from '../../../../model/data/stored-image.js'
import { scopedImage, scopeOf } from '../../../../model/tenants/scope.js'
import type { EngineCalls } from '../../engine-store.js'
import type { Engine } from '../engine.js'
import { type CredentialHelpers, queryCredentialHelper } from '../images/credential-helpers.js'
import { markerTagOf } from '../images/image-marks.js'
import { transferFailureMessage } from '../images/image-pull.js'
import { authHeader, eventsOf, failureOf, inspectImage, tagImage } from '../images/image-requests.js'
import { type SavedImage, saveImage } from '../images/image-save.js'
import { lendImage, lendTag } from '../images/tenant-images.js'
import { buildImage, type StartBuildParams } from './builders.js'
import type { BuildCache } from './cache.js'
import { ContextFile } from './context-file.js'
import { giveName, withNameLock } from './name-lock.js'
import { BuildLog } from './output.js'
import { buildForTenant, type TenantDeps, underPublicName } from './tenant-build.js'

export interface BuildDeps extends TenantDeps {
  readonly engine: Engine
  readonly cache: BuildCache
  readonly helpers: CredentialHelpers
  scratchDir(): Promise<string>
}

/** A built image is kept this long for the deploy that follows the build. */
const undeployedMs = 3_600_000
/** How long a reader waits for output. This is well below the deadline of its call. */
const readWaitMs = 3_000

/** One build with its push. The client uploads the context and reads the output in calls that are safe to repeat. */
class Build {
  /** An upload that is cancelled before it is read must not crash the peer. */
  readonly #context = new PassThrough().on('error', () => undefined)
  readonly #cancelled = new AbortController()
  readonly #log = new BuildLog()
  readonly #stages: string[] = []
  #saved: SavedImage | undefined
  #receivedBytes = 0
  #changed = Promise.withResolvers<void>()
  #end: BuildOutput['end']
  #done: Promise<void> = Promise.resolve()

  /** Resolves when the build has ended, with the ids of the classic builder's stage images. Never rejects. */
  async run(deps: BuildDeps, order: StartBuildParams): Promise<readonly string[]> {
    this.#done = this.#run(deps, order)
    await this.#done
    return this.#stages
  }

  /**
   * Adds a piece of the context. An empty piece ends it, and a repeated piece is ignored. Resolves with false once the build has
   * ended.
   */
  async feed(offset: number, data: Uint8Array): Promise<boolean> {
    if (offset > this.#receivedBytes)
      throw new SkeinError('ERR_SKEIN_PRECONDITION', 'a part of the build context was lost; build again', {
        what: 'build',
        reason: 'interrupted',
      })
    if (offset === this.#receivedBytes && this.#context.writable) {
      this.#receivedBytes += data.length
      if (data.length === 0) this.#context.end()
      else await Promise.race([new Promise((resolve) => this.#context.write(data, resolve)), this.#done])
    }
    return this.#end === undefined
  }

  async read(from: number): Promise<BuildOutput> {
    if (this.#end === undefined && from >= this.#log.length) {
      const timer = setTimeout(() => this.#wake(), readWaitMs)
      await this.#changed.promise
      clearTimeout(timer)
    }
    const page = this.#log.page(from)
    return { ...page, ...(this.#end && page.next >= this.#log.length && { end: this.#end }) }
  }

  async readBuilt({ digest, offset, length }: Omit<EngineCalls['readBuilt'][0], 'build'>): Promise<Uint8Array> {
    const path = this.#saved?.blobs.find((blob) => blob.digest === digest)?.path
    if (path === undefined)
      throw new SkeinError('ERR_SKEIN_PRECONDITION', 'the build does not hold this layer; build again', {
        what: 'build',
        reason: 'interrupted',
      })
    const handle = await open(path)
    const { buffer, bytesRead } = await handle.read(Buffer.allocUnsafe(length), 0, length, offset).finally(() => handle.close())
    return buffer.subarray(0, bytesRead)
  }

  async cancel(): Promise<void> {
    if (this.#end === undefined) this.#cancelled.abort()
    await this.#done
    await this.#saved?.[Symbol.asyncDispose]()
  }

  async #run(deps: BuildDeps, input: StartBuildParams): Promise<void> {
    const { engine, ledger } = deps
    const { signal } = this.#cancelled
    try {
      const order = await withHelperCredentials(deps, input, signal)
      // The ledger is the node's garbage collector for images. `withOwnTag` provides a temporary tag that no other build has.
      // `bring` runs the work, records the image as this cluster's, and protects it from pruning for `undeployedMs`.
      const { id, ...end } = await ledger.withOwnTag(engine, async (tag) => {
        const image = scopedImage(order, order.settings.image)
        await ledger.bring(engine, image, undeployedMs, signal, () => this.#build(deps, order, tag), tag)
        return await withNameLock(engine, image, signal, () => this.#publish(deps, order, tag))
      })
      this.#end = order.store === undefined ? end : { saved: await this.#save(deps, order, id) }
    } catch (error) {
      this.#end = { failure: failureOf(error).why }
    }
    this.#context.destroy()
    this.#wake()
  }

  /** Gives the built image its name, and pushes it. */
  async #publish(deps: BuildDeps, order: StartBuildParams, tag: string): Promise<{ id: string; digest?: string }> {
    const { engine, cluster, ledger } = deps
    const image = scopedImage(order, order.settings.image)
    const { signal } = this.#cancelled
    await giveName(engine, tag, image, signal)
    const { Id: id = '', RepoTags, RepoDigests } = (await inspectImage(engine, tag, signal)) ?? {}
    // An extra tag records that this image was built or pushed under this name. If it is there already, the image is unchanged.
    const marker = markerTagOf(cluster, order.push ? 'pushed' : 'built', id, image)
    const pushed = RepoTags?.includes(marker) ? RepoDigests : undefined
    const push = () => this.#push(engine, order, pushed ?? [])
    const end =
      order.namespace !== undefined
        ? await this.#handToTenant(deps, order, id, push)
        : order.push && { digest: await ledger.bring(engine, image, undeployedMs, signal, push) }
    await tagImage(engine, id, marker, signal)
    return { id, ...end }
  }

  /**
   * Saves the image's layers for the cluster's image store, unless it equals the image stored last. Also gives it the name under
   * which this node's tasks look for it, so that they need not load it.
   */
  async #save(deps: BuildDeps, order: StartBuildParams, id: string): Promise<SavedBuild> {
    const { engine } = deps
    const { signal } = this.#cancelled
    const last = order.store?.last
    const nameOf = ({ digest }: SavedBuild): string => engineNameOf(order, { name: order.settings.image, stored: digest })
    if (last !== undefined && (await inspectImage(engine, nameOf(last), signal))?.Id === id) return last
    this.#saved = await saveImage(engine, id, await deps.scratchDir(), signal)
    await lendTag(deps, id, nameOf(this.#saved), signal)
    return { digest: this.#saved.digest, blobs: this.#saved.blobs.map(({ digest, sizeBytes }) => ({ digest, sizeBytes })) }
  }

  /**
   * Lets the tenant use the image by adding namespace-scoped tags (`lendImage`), and pushes it if asked. It has its unscoped name
   * only during the push.
   */
  async #handToTenant(
    deps: BuildDeps,
    order: StartBuildParams,
    id: string,
    push: () => Promise<string>,
  ): Promise<{ digest?: string }> {
    const { image } = order.settings
    const { signal } = this.#cancelled
    await lendImage(deps, order, { id, name: image }, signal)
    if (!order.push) return {}
    const digest = await withNameLock(deps.engine, image, signal, () => underPublicName(deps.engine, id, image, push))
    await lendImage(deps, order, { id, name: `${image}@${digest}` }, signal)
    return { digest }
  }

  async #build(deps: BuildDeps, order: StartBuildParams, tag: string): Promise<void> {
    const { signal } = this.#cancelled
    const context = await ContextFile.of(addAbortSignal(signal, this.#context))
    const print = (text: string) => this.#print(text.replaceAll(tag, order.settings.image))
    const staged = (id: string) => void this.#stages.push(id)
    const job = { ...order, engine: deps.engine, context, signal, print, staged, tag, output: this.#log.lines }
    await (order.namespace === undefined ? buildImage(deps.ledger, job) : buildForTenant(deps, job)).finally(() =>
      context.close(),
    )
  }

  /** @param pushed The image's references with a digest, if an earlier build gave the same image and pushed it. */
  async #push(engine: Engine, { settings, logins }: StartBuildParams, pushed: readonly string[]): Promise<string> {
    const { registry, repository, tag } = parseImage(settings.image)
    const request = { query: { tag }, headers: authHeader(registry, logins[registry]), signal: this.#cancelled.signal }
    let digest: string | undefined
    try {
      for await (const { status = '', id } of eventsOf(engine, `/images/${registry}/${repository}/push`, request)) {
        digest = /digest: (sha256:[0-9a-f]{64})/.exec(status)?.[1] ?? digest
        // The events of single layers only make sense as progress bars.
        if (id === undefined) this.#print(status)
      }
    } catch (error) {
      const reason = transferFailureMessage(error, registry, logins[registry])
      digest = pushed.map(readImage).find((each) => each?.registry === registry && each.repository === repository)?.digest
      if (digest === undefined || failureOf(error).type !== 'unreachable') throw new Error(`the push failed: ${reason}`)
      this.#print(`warning: ${reason}; the image is unchanged since its last push`)
    }
    if (digest === undefined) throw new Error('the push ended without a digest')
    return digest
  }

  #print(text: string): void {
    if (text.trim() === '') return
    this.#log.add(text)
    this.#wake()
  }

  #wake(): void {
    this.#changed.resolve()
    this.#changed = Promise.withResolvers<void>()
  }
}

/** Adds logins from this node's credential helpers, for the registries in `order.helped`. */
async function withHelperCredentials(
  { helpers }: BuildDeps,
  order: StartBuildParams,
  signal: AbortSignal,
): Promise<StartBuildParams> {
  const logins = { ...order.logins }
  for (const registry of new Set(order.helped)) {
    const credentials = await queryCredentialHelper(helpers, registry, signal)
    if (credentials !== undefined) logins[registry] = credentials
  }
  return { ...order, logins }
}

/** A build is cancelled when its client has not called for this long. */
const abandonedMs = 120_000
const buildsMax = 32
/** The limit for each namespace other than `default`. */
const buildsOfTenantMax = 4
/** A stopping peer waits this long for the cache of its last build to be recorded. */
const trimAtCloseMs = 5_000

/** The builds of one node, by id. */
export class Builds {
  readonly #open = new Map<string, { readonly build: Build; readonly timer: NodeJS.Timeout }>()
  readonly #closing = new AbortController()
  readonly #running = new Set<Promise<void>>()

  start(deps: BuildDeps, order: StartBuildParams): null {
    if (this.#open.has(order.build)) return null
    const own = [...this.#open.keys()].filter((id) => id.startsWith(scopeOf(order))).length
    if (order.namespace !== undefined && own >= buildsOfTenantMax) {
      const message = `namespace ${order.namespace} already runs ${own} builds on this node, as many as it may; try again later`
      throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'build', reason: 'build-limit' })
    }
    if (this.#open.size >= buildsMax)
      throw new SkeinError('ERR_SKEIN_PRECONDITION', `${buildsMax} builds are running already; try again later`, {
        what: 'build',
        reason: 'build-limit',
      })
    const build = new Build()
    this.#open.set(order.build, { build, timer: setTimeout(() => void this.end(order.build), abandonedMs) })
    const [image, startedAtMs] = [scopedImage(order, order.settings.image), Date.now()]
    const running = build
      .run(deps, order)
      .then((stages) => deps.cache.trim(deps.engine, { image, startedAtMs, stages }, this.#closing.signal))
      .catch(() => undefined) // the next build removes what is left
      .finally(() => this.#running.delete(running))
    this.#running.add(running)
    return null
  }

  /** @throws {SkeinError} ERR_SKEIN_NOT_FOUND */
  get(id: string): Build {
    const open = this.#open.get(id)
    if (open === undefined)
      throw new SkeinError('ERR_SKEIN_NOT_FOUND', 'the build was cancelled, or its node restarted; build again', {
        kind: 'build',
        ref: id,
      })
    open.timer.refresh()
    return open.build
  }

  async end(id: string): Promise<null> {
    const open = this.#open.get(id)
    this.#open.delete(id)
    clearTimeout(open?.timer)
    await open?.build.cancel()
    return null
  }

  async close(): Promise<void> {
    const timer = setTimeout(() => this.#closing.abort(), trimAtCloseMs)
    await Promise.all([...[...this.#open.keys()].map((id) => this.end(id)), ...this.#running])
    clearTimeout(timer)
  }
}
