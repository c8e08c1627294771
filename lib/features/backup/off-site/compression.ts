/**
 * Compresses a stream as a series of gzip members, which any gunzip reads as one file. Each block is a member of its own, so that
 * photos and archives can be stored as they are: deflate is at its slowest on data that it cannot shrink.
 */
import { pipeline } from 'node:stream'
import { promisify } from 'node:util'
import { constants, createGunzip, deflateRawSync, gzip } from 'node:zlib'

const blockBytes = 1024 * 1024
/** Node makes one trip to the thread pool for each chunk of output. */
const chunkSize = 256 * 1024
const sample = { slices: 16, sliceBytes: 512, ratioMax: 0.95 }

/** Compresses one block while the next is being filled. It takes one thread of Node's pool, which the Raft log shares. */
export class Compressor {
  readonly #output: (bytes: Uint8Array) => Promise<void>
  #filling = Buffer.allocUnsafeSlow(blockBytes)
  #compressing = Buffer.allocUnsafeSlow(blockBytes)
  #filledBytes = 0
  #member: Promise<Uint8Array> | undefined

  /** @param output Only called during `write` and `end`, so a compressor can be dropped at any other time. */
  constructor(output: (bytes: Uint8Array) => Promise<void>) {
    this.#output = output
  }

  async write(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length;) {
      const part = bytes.subarray(at, at + blockBytes - this.#filledBytes)
      this.#filling.set(part, this.#filledBytes)
      this.#filledBytes += part.length
      at += part.length
      if (this.#filledBytes === blockBytes) await this.#nextBlock()
    }
  }

  async end(): Promise<void> {
    if (this.#filledBytes > 0) await this.#nextBlock()
    if (this.#member !== undefined) await this.#output(await this.#member)
  }

  async #nextBlock(): Promise<void> {
    const previous = await this.#member
    const full = this.#filling
    const block = full.subarray(0, this.#filledBytes)
    this.#filling = this.#compressing
    this.#compressing = full
    this.#filledBytes = 0
    const level = looksCompressible(block) ? constants.Z_BEST_SPEED : constants.Z_NO_COMPRESSION
    this.#member = promisify(gzip)(block, { level, chunkSize })
    this.#member.catch(() => undefined) // the next call throws it
    if (previous !== undefined) await this.#output(previous)
  }
}

export async function* decompressed(members: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  // An error of the source destroys the stream, so the reader gets it.
  yield* pipeline(members, createGunzip({ chunkSize }), () => undefined)
}

function looksCompressible(block: Buffer): boolean {
  if (block.length < blockBytes) return true
  const starts = Array.from({ length: sample.slices }, (_, at) => (at * blockBytes) / sample.slices)
  const slices = Buffer.concat(starts.map((start) => block.subarray(start, start + sample.sliceBytes)))
  return deflateRawSync(slices, { level: constants.Z_BEST_SPEED }).length < slices.length * sample.ratioMax
}
