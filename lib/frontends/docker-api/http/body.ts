/** Reads the JSON bodies of requests within bounded memory. */
import type { IncomingMessage } from 'node:http'
import type { Readable } from 'node:stream'
import { messageOf } from '../../../base/errors.js'
import { badRequest, DockerError } from '../errors.js'

/** The largest config takes 1.4 MB as base64. */
export const bodyBytesMax = 4 * 1024 ** 2
/** For all bodies that are arriving. Without it, slow senders could each hold `bodyBytesMax`. */
const arrivingBytesMax = 64 * 1024 ** 2

export class BodyReader {
  #arrivingBytes = 0

  /**
   * @param source The request, or its upgraded connection if Node has left the body there, ahead of the client's raw bytes.
   * @throws {DockerError} 400, 413, 503
   */
  async json(request: IncomingMessage, source: Readable): Promise<unknown> {
    const { 'content-length': length, 'content-type': type = '', 'transfer-encoding': encoding } = request.headers
    if (Number(length) > bodyBytesMax) throw tooLarge()
    const isRaw = source !== request
    if (isRaw && encoding !== undefined) throw badRequest('a request for an upgrade needs a Content-Length')
    const body = await this.#read(source, isRaw ? Number(length ?? 0) : Number.POSITIVE_INFINITY)
    if (body.length === 0) return {}
    if (!/^application\/json\s*(?:;|$)/i.test(type))
      throw badRequest(`unsupported Content-Type header (${type}): must be 'application/json'`)
    try {
      return JSON.parse(body.toString())
    } catch (error) {
      // V8 quotes the text around the mistake, which may be part of a secret.
      throw badRequest(`invalid JSON: ${messageOf(error).replace(/, (?:\.\.\.)?".*/s, '')}`)
    }
  }

  async #read(source: Readable, wantedBytes: number): Promise<Buffer> {
    if (wantedBytes === 0) return Buffer.alloc(0)
    // One buffer that doubles, because a list of one-byte chunks would cost a hundred times their size.
    let [body, size] = [Buffer.alloc(0), 0]
    try {
      for await (const chunk of source.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
        const taken = Math.min(chunk.length, wantedBytes - size)
        if (size + taken > bodyBytesMax) throw tooLarge()
        if (size + taken > body.length) {
          const capacity = Math.min(bodyBytesMax, Math.max(size + taken, 2 * body.length))
          if (this.#arrivingBytes + capacity - body.length > arrivingBytesMax)
            throw new DockerError(503, 'too many large requests are arriving at once; try again')
          this.#arrivingBytes += capacity - body.length
          body = Buffer.concat([body], capacity)
        }
        size += chunk.copy(body, size, 0, taken)
        if (taken < chunk.length) source.unshift(chunk.subarray(taken))
        if (size === wantedBytes) break
      }
      return body.subarray(0, size)
    } finally {
      this.#arrivingBytes -= body.length
    }
  }
}

function tooLarge(): DockerError {
  return new DockerError(413, `request body too large: at most ${bodyBytesMax} bytes`)
}
