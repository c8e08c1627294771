/**
 * Loads an image from the cluster's blob store into the node's engine, as `docker load` does. The archive omits the layers that
 * the engine already has.
 */

import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { messageOf } from '../../../../base/errors.js'
import { sha256Hex } from '../../../../base/values/sha256.js'
import { sumBy } from '../../../../base/values/sum.js'
import { archiveEnd, headerOf, paddingOf } from '../../../files/tar.js'
import type { TaskBlobs } from '../../task-blobs.js'
import { type Engine, isPodman } from '../engine.js'
import { listImages } from './image-ledger.js'
import { eventsOf, failureOf, inspectImage } from './image-requests.js'

export interface LoadJob {
  readonly engine: Engine
  readonly blobs: TaskBlobs
  readonly task: string
  /** The digest of the image's configuration. */
  readonly digest: string
  /** The name to give the image. */
  readonly name: string
  progress(message: string): void
  readonly signal: AbortSignal
}

interface Layer {
  readonly digest: string
  readonly size: number
}

/** Each progress report costs a Raft log entry. Commands that wait for the task give up after 60 s without one. */
const reportEveryMs = 5_000
/** Only the newest images are searched for layers, because each takes a request. */
const searchedMax = 100

export async function loadImage(job: LoadJob): Promise<void> {
  const { engine, blobs, task, digest, signal } = job
  // The leader has checked that the namespace owns each of these layers, so merely knowing a digest gives no access to a layer in
  // the engine.
  const { image } = await blobs.describe(task, digest, signal)
  if (image === undefined) throw new Error('not found: the blob that the spec names is no image; push the image again')
  const config = await buffer(blobs.read(task, digest, signal))
  const layers = await Promise.all(
    image.layers.map(async (each) => ({ digest: each, size: (await blobs.describe(task, each, signal)).sizeBytes })),
  )
  const localLayers = isPodman(await engine.version(signal)) ? 0 : await countLocalLayers(engine, image.layers, signal)
  const failure = await load(job, config, layers, localLayers)
  // A layer may have been removed since the search.
  const last =
    failure !== undefined && localLayers > 0 && failureOf(failure).type !== 'disk' ? await load(job, config, layers, 0) : failure
  if (last === undefined) return
  const { type, why } = failureOf(last)
  throw new Error(type === 'disk' ? `the engine's disk is full (${why})` : `the engine did not load it (${why})`)
}

/** How many of the lowest layers the engine has. An engine knows a layer only together with those below it. */
async function countLocalLayers(engine: Engine, layers: readonly string[], signal: AbortSignal): Promise<number> {
  let most = 0
  for (const { Id } of (await listImages(engine, signal)).slice(0, searchedMax)) {
    const own = (await inspectImage(engine, Id, signal))?.RootFS?.Layers ?? []
    const differs = layers.findIndex((layer, at) => own[at] !== layer)
    most = Math.max(most, differs < 0 ? layers.length : differs)
  }
  return most
}

/** Resolves with the engine's rejection, if there is one. @throws if a layer cannot be fetched */
async function load(job: LoadJob, config: Buffer, layers: readonly Layer[], localLayers: number): Promise<string | undefined> {
  const { engine, blobs, task, signal } = job
  const sent = [...new Map(layers.slice(localLayers).map((layer) => [layer.digest, layer])).values()]
  const megabytes = (bytes: number): string => (bytes / 1e6).toFixed(1)
  const total = megabytes(sumBy(sent, ({ size }) => size))
  let [doneBytes, isFetched, fetchFailure] = [0, false, undefined as unknown]
  async function* archive(): AsyncGenerator<Uint8Array> {
    const header = (path: string, sizeBytes: number) => headerOf({ path, type: 'file', mode: 0o644, sizeBytes, modifiedMs: 0 })
    for (const [path, bytes] of metadataFiles(job.name, config, layers))
      yield Buffer.concat([header(path, bytes.length), bytes, paddingOf(bytes.length)])
    for (const { digest, size } of sent) {
      yield header(pathOf(digest), size)
      try {
        for await (const chunk of blobs.read(task, digest, signal)) {
          doneBytes += chunk.length
          yield chunk
        }
      } catch (error) {
        fetchFailure ??= error
        throw error
      }
      yield paddingOf(size)
    }
    isFetched = true
    yield archiveEnd
  }
  const file = Readable.from(archive(), { objectMode: false })
  const beganMs = performance.now()
  const unpacking = (): string => (isFetched ? `, unpacking after ${Math.round((performance.now() - beganMs) / 1000)} s` : '')
  const reports = setInterval(() => job.progress(`${megabytes(doneBytes)} of ${total} MB fetched${unpacking()}`), reportEveryMs)
  try {
    // containerd's store reports a failed unpacking as ordinary output.
    for await (const { stream = '' } of eventsOf(engine, '/images/load', { query: { quiet: true }, file, signal }))
      if (stream.startsWith('Error')) return stream
    return undefined
  } catch (error) {
    if (fetchFailure !== undefined || signal.aborted) throw fetchFailure ?? error
    return messageOf(error)
  } finally {
    clearInterval(reports)
    file.on('error', () => undefined).destroy() // the first error was handled above
  }
}

/** The classic store reads `manifest.json`, and containerd's store reads the OCI layout. Pure. */
function metadataFiles(name: string, config: Buffer, layers: readonly Layer[]): readonly (readonly [string, Buffer])[] {
  const json = (value: object): Buffer => Buffer.from(JSON.stringify(value))
  const typeOf = (kind: string): string => `application/vnd.oci.image.${kind}`
  const describe = (kind: string, bytes: Buffer) => ({
    mediaType: typeOf(kind),
    digest: `sha256:${sha256Hex(bytes)}`,
    size: bytes.length,
  })
  const ofConfig = describe('config.v1+json', config)
  const manifest = json({
    schemaVersion: 2,
    mediaType: typeOf('manifest.v1+json'),
    config: ofConfig,
    layers: layers.map((layer) => ({ mediaType: typeOf('layer.v1.tar'), ...layer })),
  })
  const ofManifest = { ...describe('manifest.v1+json', manifest), annotations: { 'io.containerd.image.name': name } }
  const classic = { Config: pathOf(ofConfig.digest), RepoTags: [name], Layers: layers.map(({ digest }) => pathOf(digest)) }
  return [
    ['oci-layout', json({ imageLayoutVersion: '1.0.0' })],
    ['index.json', json({ schemaVersion: 2, manifests: [ofManifest] })],
    ['manifest.json', json([classic])],
    [pathOf(ofManifest.digest), manifest],
    [pathOf(ofConfig.digest), config],
  ]
}

function pathOf(digest: string): string {
  return `blobs/${digest.replace(':', '/')}`
}
