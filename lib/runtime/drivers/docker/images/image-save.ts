/**
 * Exports an image from a Docker engine into temporary files for upload: its configuration and its uncompressed layers. In that
 * form, the digests are the same for Docker's classic image store and for containerd's.
 */
import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { addAbortSignal } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { SkeinError } from '../../../../base/errors.js'
import { mkdtemp, openForWriting, rm } from '../../../../base/storage/queued-files.js'
import { imageConfigBytesMax, readImageConfig } from '../../../../model/data/stored-image.js'
import { readTar } from '../../../files/tar-reader.js'
import type { Engine } from '../engine.js'
import { decompressorFor } from './layer-compression.js'

interface SavedBlob {
  readonly digest: string
  readonly sizeBytes: number
  readonly path: string
}

/** The image for one platform. */
export interface SavedVariant {
  /** Such as `linux/amd64`. */
  readonly platform: string
  /** The digest of the image's configuration. */
  readonly digest: string
  /** The configuration comes last, so that it is stored only after its layers. */
  readonly blobs: readonly SavedBlob[]
}

/** The variant that the engine prefers. Disposing removes the files. */
export interface SavedImage extends SavedVariant, AsyncDisposable {
  /** All complete variants in the archive's index. containerd's store may have several. */
  variants(): Promise<readonly SavedVariant[]>
}

/** The fields of an OCI index and of an OCI manifest. */
interface Listing {
  readonly manifests?: readonly { readonly digest: string }[]
  readonly config?: { readonly digest: string }
}

const bufferBytes = 1024 * 1024

/** @param parent The directory for the temporary files. @throws {SkeinError} ERR_SKEIN_STORAGE, ERR_SKEIN_PRECONDITION */
export async function saveImage(engine: Engine, name: string, parent: string, signal: AbortSignal): Promise<SavedImage> {
  const dir = await mkdtemp(join(parent, 'skein-image-'))
  const remove = () => rm(dir, { recursive: true, force: true })
  try {
    // The classic store writes the whole archive to its own disk before it responds.
    const archive = await engine.stream('GET', `/images/${name}/get`, { signal, timeoutMs: Number.POSITIVE_INFINITY })
    return { ...(await unpackImage(addAbortSignal(signal, archive), dir)), [Symbol.asyncDispose]: remove }
  } catch (cause) {
    await remove()
    if (!['ENOSPC', 'EDQUOT'].includes(String((cause as NodeJS.ErrnoException).code))) throw cause
    const message = `the disk of ${parent} is full, and the image has to fit there during the upload; free some disk space`
    throw new SkeinError('ERR_SKEIN_STORAGE', message, { file: parent }, { cause })
  }
}

/** Reads what `docker save` writes. The archive's own paths never reach the disk. */
export async function unpackImage(
  archive: AsyncIterable<Uint8Array>,
  dir: string,
): Promise<Omit<SavedImage, keyof AsyncDisposable>> {
  const files = new Map<string, SavedBlob>()
  let count = 0
  for await (const { path, type, content } of readTar(archive))
    if (type === 'file') files.set(path, await spool(content, join(dir, String(count++))))
  const bytesOf = async (blob: SavedBlob | undefined): Promise<Buffer> => {
    if (blob === undefined || blob.sizeBytes > imageConfigBytesMax) throw unusable('its configuration is missing or too large')
    return await readFile(blob.path)
  }
  const manifest = JSON.parse(String(await bytesOf(files.get('manifest.json')))) as readonly { Config?: string }[] | null
  const byDigest = new Map([...files.values()].map((blob) => [blob.digest, blob]))
  const variantOf = async (config: SavedBlob | undefined): Promise<SavedVariant> => {
    const { platform, layers: digests } = readImageConfig(await bytesOf(config))
    const layers = [...new Set(digests)].map((digest) => {
      const layer = byDigest.get(digest)
      if (layer === undefined)
        throw unusable(
          `its layer ${digest.slice(0, 19)} is missing or cannot be decompressed`,
          'install zstd if the image uses it, or else build or pull it again',
        )
      return layer
    })
    return { platform, digest: (config as SavedBlob).digest, blobs: [...layers, config as SavedBlob] }
  }
  const variantsIn = async (blob: SavedBlob | undefined): Promise<readonly SavedVariant[]> => {
    try {
      const { manifests = [], config } = JSON.parse(String(await bytesOf(blob))) as Listing
      if (config !== undefined) return [await variantOf(byDigest.get(config.digest))]
      return (await Promise.all(manifests.map(({ digest }) => variantsIn(byDigest.get(digest))))).flat()
    } catch {
      return [] // an index also lists the variants that were never pulled
    }
  }
  return { ...(await variantOf(files.get(manifest?.[0]?.Config ?? ''))), variants: () => variantsIn(files.get('index.json')) }
}

/** Writes one archive entry to `path`, decompressed, and computes its digest. */
async function spool(content: AsyncIterable<Buffer>, path: string): Promise<SavedBlob> {
  const rest = coalesceChunks(content)
  const { value: head = Buffer.alloc(0) } = await rest.next()
  async function* allChunks(): AsyncGenerator<Buffer> {
    yield head
    yield* rest
  }
  const hash = createHash('sha256')
  let sizeBytes = 0
  async function save(chunks: AsyncIterable<Buffer>): Promise<void> {
    for await (const chunk of chunks) {
      const written = file.writeFile(chunk)
      hash.update(chunk)
      sizeBytes += chunk.length
      await written
    }
  }
  const decompressor = await decompressorFor(head, bufferBytes)
  const file = await openForWriting(path, 'w', 0o600)
  await pipeline(allChunks, decompressor, save).finally(() => file.close())
  return { digest: `sha256:${hash.digest('hex')}`, sizeBytes, path }
}

/** An engine writes 32 KiB at a time, and each chunk costs a trip to the thread pool for unpacking and another for writing. */
async function* coalesceChunks(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer, undefined> {
  const buffered: Buffer[] = []
  let bufferedBytes = 0
  for await (const chunk of chunks) {
    buffered.push(chunk)
    bufferedBytes += chunk.length
    if (bufferedBytes < bufferBytes) continue
    yield Buffer.concat(buffered.splice(0))
    bufferedBytes = 0
  }
  if (bufferedBytes > 0) yield Buffer.concat(buffered)
}

function unusable(reason: string, hint = 'build or pull it again'): SkeinError {
  return new SkeinError('ERR_SKEIN_PRECONDITION', `the engine does not hand out all of the image: ${reason}; ${hint}`, {
    what: 'image',
    reason: 'image-unavailable',
  })
}
