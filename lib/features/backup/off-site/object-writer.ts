/** Compresses and encrypts a backup's streams into numbered objects, and uploads a few at a time. */
import { sealer } from '../../../protocol/security/index.js'
import { Compressor } from './compression.js'
import { keyOf, objectName } from './layout.js'
import { objectBytes, type Stream } from './manifest.js'
import type { Target } from './target.js'

/** Each holds one object in memory, and one more object is being filled. */
const uploadsMax = 2

export class ObjectWriter {
  /** The target's error. It ends the run, whereas an error of a stream's source concerns only that stream. */
  failure: unknown
  readonly #uploads = new Set<Promise<void>>()
  readonly #to: { target: Target; run: string; head: string; key: Uint8Array; signal: AbortSignal }
  #next = 1
  #stream = { first: 1, sizeBytes: 0, storedBytes: 0 }
  #isCompressing = false
  #compressor: Compressor | undefined
  #object: { sealer: ReturnType<typeof sealer>; sizeBytes: number } | undefined

  /** @param to.head The head's line, which every seal covers. */
  constructor(to: { target: Target; run: string; head: string; key: Uint8Array; signal: AbortSignal }) {
    this.#to = to
  }

  /** Gives up a stream that has not ended. Its objects stay on the target. */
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
    for (let at = 0; at < bytes.length; ) {
      this.#object ??= { sealer: sealer(this.#to.key, this.#to.head + objectName(this.#next)), sizeBytes: 0 }
      const part = bytes.subarray(at, at + objectBytes - this.#object.sizeBytes)
      this.#object.sealer.add(part)
      this.#object.sizeBytes += part.length
      at += part.length
      if (this.#object.sizeBytes === objectBytes) await this.#upload()
    }
  }

  /** Ends the stream, and begins the next. */
  async end(): Promise<Stream> {
    await this.#compressor?.end()
    await this.#upload()
    const { first, sizeBytes, storedBytes } = this.#stream
    const stream = { first, count: this.#next - first, sizeBytes, ...(this.#compressor && { gzipBytes: storedBytes }) }
    this.begin()
    return stream
  }

  /** Waits for the uploads. Never rejects. */
  async settle(): Promise<void> {
    await Promise.all(this.#uploads)
  }

  async #upload(): Promise<void> {
    const { target, run, signal } = this.#to
    while (this.#uploads.size >= uploadsMax) await Promise.race(this.#uploads)
    if (this.failure !== undefined) throw this.failure
    if (this.#object === undefined) return
    const upload = target
      .put(keyOf(run, objectName(this.#next++)), this.#object.sealer.end(), signal)
      .catch((error: unknown) => {
        this.failure ??= error
      })
      .finally(() => this.#uploads.delete(upload))
    this.#uploads.add(upload)
    this.#object = undefined
  }
}
