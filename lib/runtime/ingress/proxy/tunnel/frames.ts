/**
 * The wire format of a tunnel, which multiplexes many connections (streams) over one socket between two nodes' proxies. A frame
 * has one byte of type, four of stream id, four of length, then the payload.
 */

export const frameTypes = {
  /** Asks for a connection to a task. The payload is JSON. */
  open: 1,
  /** The task has accepted the connection. No data is sent before this frame, so a refused stream can be retried elsewhere. */
  accept: 2,
  data: 3,
  /** The sender has no more data, but still reads. */
  end: 4,
  /** Refuses or aborts a stream. The payload is the reason. */
  reset: 5,
  /** The other end may send this many more bytes, given as a 32-bit number. */
  credit: 6,
  ping: 7,
  pong: 8,
  /** The task named in the payload is about to stop. */
  draining: 9,
  /** The task named in the payload fails its health probe. Repeated every second while that is so. */
  unhealthy: 10,
  /** Close the upgraded connections and event streams to the task named in the payload. Repeated while its drain lasts. */
  closeStreams: 11,
} as const

export const headerBytes = 9
/** Fits any UDP datagram. */
export const payloadBytesMax = 64 * 1024

export function headerOf(type: number, stream: number, length: number): Buffer {
  const header = Buffer.allocUnsafe(headerBytes)
  header.writeUInt8(type, 0)
  header.writeUInt32BE(stream, 1)
  header.writeUInt32BE(length, 5)
  return header
}

/** Cuts a byte stream into frames. */
export class FrameReader {
  readonly #receive: (type: number, stream: number, payload: Buffer) => void
  #chunks: Buffer[] = []
  #missingBytes = headerBytes

  constructor(receive: (type: number, stream: number, payload: Buffer) => void) {
    this.#receive = receive
  }

  /** @throws {RangeError} for an oversized frame; also what `receive` throws */
  push(chunk: Buffer): void {
    this.#chunks.push(chunk)
    this.#missingBytes -= chunk.length
    if (this.#missingBytes > 0) return
    let rest = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks)
    for (let size = sizeOf(rest); size <= rest.length; size = sizeOf(rest)) {
      this.#receive(rest.readUInt8(0), rest.readUInt32BE(1), rest.subarray(headerBytes, size))
      rest = rest.subarray(size)
    }
    this.#chunks = rest.length === 0 ? [] : [rest]
    this.#missingBytes = sizeOf(rest) - rest.length
  }
}

/** The size of the first frame, or of a header while the header is incomplete. */
function sizeOf(bytes: Buffer): number {
  const length = bytes.length < headerBytes ? 0 : bytes.readUInt32BE(5)
  if (length > payloadBytesMax) throw new RangeError(`a frame of ${length} bytes exceeds the limit of ${payloadBytesMax}`)
  return headerBytes + length
}
