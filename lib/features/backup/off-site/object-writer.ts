/**
 * Compresses and encrypts ("seals") the streams of an off-site backup into numbered objects, and uploads a few at a time. A
 * stream is the cluster state or one archive.
 */
import { sealer } from '../../../protocol/security/index.js'
import { Compressor } from './compression.js'
import { keyOf, objectName } from './layout.js'
import { type ManifestStream, objectBytes } from './manifest.js'
import type { ObjectStore } from './target.js'

/** The limit on concurrent uploads. Each holds one object in memory, and each writer fills one more. */
const uploadsMax = 2

/**
 * The objects of a stream have consecutive numbers, so each writer of a backup gets its own range. One range is enough for 160
 * TB.
 */
const numbersPerWriter = 10_000_000

export class ObjectWriter {
  /** Shared by the writers of one backup. */
  #shared: { readonly uploads: Set<Promise<void>>; writers: number; failure?: unknown } = { uploads: new Set(), writers: 1 }
  readonly #to: { target: ObjectStore; run: string; head: string; key: Uint8Array; signal: AbortSignal }
  #next = 1
  #stream = { first: 1, sizeBytes: 0, storedBytes: 0 }
  #isCompressing = false
  #compressor: Compressor | undefined
  #object: { sealer: ReturnType<typeof sealer>; sizeBytes: number } | undefined

  /** @param to.head The backup's header line, which the encryption of every object authenticates. */
  constructor(to: { target: ObjectStore; run: string; head: string; key: Uint8Array; signal: AbortSignal }) {
    this.#to = to
  }

  /** The first upload error. It fails the whole backup, whereas an error from a stream's source affects only that stream. */
  get failure(): unknown {
    return this.#shared.failure
  }

  /** A writer for streams that are written at the same time as this one's. Call `begin` on it first. */
  fork(): ObjectWriter {
    const other = new ObjectWriter(this.#to)
    other.#shared = this.#shared
    other.#next = this.#shared.writers++ * numbersPerWriter + 1
    other.#isCompressing = this.#isCompressing
    return other
  }

  /** Starts a new stream. An unfinished one is abandoned, and its objects stay on the target. */
  begin(): void {
    this.#object = undefined
    this.#stream = { first: this.#next, sizeBytes: 0, storedBytes: 0 }
    this.#compressor = undefined
  }

  /** Call it between two streams. */
  startCompressing(): void {
    this.#isCompressing = true
  }

  async write(bytes: Uint8Array): Promise<void> {
    this.#stream.sizeBytes += bytes.length
    if (!this.#isCompressing) return await this.#store(bytes)
    this.#compressor ??= new Compressor((member) => this.#store(member))
    await this.#compressor.write(bytes)
  }

  async #store(bytes: Uint8Array): Promise<void> {
    this.#stream.storedBytes += bytes.length
    for (let at = 0; at < bytes.length;) {
      this.#object ??= { sealer: sealer(this.#to.key, this.#to.head + objectName(this.#next)), sizeBytes: 0 }
      const part = bytes.subarray(at, at + objectBytes - this.#object.sizeBytes)
      this.#object.sealer.add(part)
      this.#object.sizeBytes += part.length
      at += part.length
      if (this.#object.sizeBytes === objectBytes) await this.#upload()
    }
  }

  /** Ends the stream, and begins the next. */
  async end(): Promise<ManifestStream> {
    await this.#compressor?.end()
    await this.#upload()
    const { first, sizeBytes, storedBytes } = this.#stream
    const stream = { first, count: this.#next - first, sizeBytes, ...(this.#compressor && { gzipBytes: storedBytes }) }
    this.begin()
    return stream
  }

  /** Waits for the uploads of all writers. Never rejects. */
  async settle(): Promise<void> {
    await Promise.all(this.#shared.uploads)
  }

  async #upload(): Promise<void> {
    const { target, run, signal } = this.#to
    const { uploads } = this.#shared
    while (uploads.size >= uploadsMax) await Promise.race(uploads)
    if (this.failure !== undefined) throw this.failure
    if (this.#object === undefined) return
    const upload = target
      .put(keyOf(run, objectName(this.#next++)), this.#object.sealer.end(), signal)
      .catch((error: unknown) => {
        this.#shared.failure ??= error
      })
      .finally(() => uploads.delete(upload))
    uploads.add(upload)
    this.#object = undefined
  }
}
