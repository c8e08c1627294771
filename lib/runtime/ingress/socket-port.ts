/**
 * An IPC channel over a Unix socket, between a running proxy process and a restarted peer that is not its parent. Each message is
 * four bytes of length and a V8-serialised value, and may carry a socket handle.
 */
import { EventEmitter } from 'node:events'
import { Socket } from 'node:net'
import { deserialize, serialize } from 'node:v8'
import type { IpcPort } from './channel.js'
import { type HandleCarrier, handleOf, type SocketHandle, socketOver } from './handles.js'

/** Far above the largest catalog. */
const messageBytesMax = 256 * 1024 ** 2

/** Emits `message`, and `disconnect` once. Peers and proxies of different releases meet here, so the format must stay. */
export class SocketPort extends EventEmitter implements IpcPort {
  readonly #carrier: HandleCarrier
  #chunks: Buffer[] = []
  #missingBytes = 4

  constructor(carrier: HandleCarrier) {
    super()
    this.#carrier = carrier
    carrier.socket
      .on('data', (chunk: Buffer) => this.#read(chunk))
      .on('error', () => undefined) // `close` follows
      .on('close', () => {
        for (const handle of carrier.received.splice(0)) handle.close()
        this.emit('disconnect')
      })
      .resume()
  }

  send(message: unknown, attached: Socket | SocketHandle | undefined, sent: (error: Error | null) => void): void {
    const body = serialize([message, attached && (attached instanceof Socket ? 'socket' : 'handle')])
    const head = Buffer.alloc(4)
    head.writeUInt32BE(body.length)
    const handle = attached instanceof Socket ? handleOf(attached) : attached
    this.#carrier.write(Buffer.concat([head, body]), handle, (error) => sent(error ?? null))
  }

  disconnect(): void {
    this.#carrier.socket.destroy()
  }

  #read(chunk: Buffer): void {
    this.#chunks.push(chunk)
    this.#missingBytes -= chunk.length
    if (this.#missingBytes > 0) return
    let rest = Buffer.concat(this.#chunks)
    try {
      for (let size = sizeOf(rest); size <= rest.length; size = sizeOf(rest)) {
        const [message, kind] = deserialize(rest.subarray(4, size))
        const handle = kind === undefined ? undefined : this.#carrier.received.shift()
        this.emit('message', message, handle && kind === 'socket' ? socketOver(handle) : handle)
        rest = rest.subarray(size)
      }
      this.#chunks = [rest]
      this.#missingBytes = sizeOf(rest) - rest.length
    } catch {
      this.disconnect() // after a bad message, the position of the next one is unknown
    }
  }
}

function sizeOf(bytes: Buffer): number {
  const length = bytes.length < 4 ? 0 : bytes.readUInt32BE()
  if (length > messageBytesMax) throw new RangeError(`a message of ${length} bytes is too long`)
  return 4 + length
}
