import { Duplex } from 'node:stream'
import type { Protocol } from '../../../../model/traffic/port.js'
import { frameTypes, headerBytes, payloadBytesMax } from './frames.js'
import { type Piece, type Sender, type SendQueue, smallBytes } from './send-queue.js'
import { initialWindowBytes, type ReceiveWindow } from './window.js'

type Done = (error?: Error | null) => void

/**
 * One connection within a tunnel, the multiplexed socket between two nodes' proxies. Each has its own credit-based flow-control
 * window, so a slow reader holds up no other stream. For UDP each chunk is one datagram. Emits `connect` when the task has
 * accepted the connection.
 */
export class TunnelStream extends Duplex {
  /** Node's list of the chunks that `_write` has not got yet. */
  declare readonly writableBuffer: readonly { readonly chunk: Buffer }[]
  readonly #send: (type: number, payload?: Buffer) => void
  readonly #window: ReceiveWindow
  readonly #queue: SendQueue
  readonly #sender: Sender = { burstFrom: 0, burstBytes: 0 }
  #creditBytes = initialWindowBytes
  #blocked: (() => void) | undefined
  #isReset = false
  #hasAllData = false

  constructor(protocol: Protocol, window: ReceiveWindow, queue: SendQueue, send: (type: number, payload?: Buffer) => void) {
    super({ objectMode: protocol === 'udp' })
    this.#window = window
    this.#queue = queue
    this.#send = send
    this.on('error', () => undefined) // users react to `close`
  }

  /** @throws {RangeError} if the other end breaks the protocol */
  receive(type: number, payload: Buffer): void {
    if (type === frameTypes.data) this.#receiveData(payload)
    else if (type === frameTypes.accept) this.emit('connect')
    else if (type === frameTypes.end) this.#receiveEnd()
    else if (type === frameTypes.credit) this.#receiveCredit(payload.readUInt32BE(0))
    else if (type === frameTypes.reset) {
      this.#isReset = true
      this.destroy(new Error(payload.toString()))
    }
  }

  /** The tunnel is gone. A stream that has ended in both directions still delivers what it has received. */
  orphan(): void {
    if (!this.#hasAllData || !this.writableFinished) this.destroy(new Error('the connection between the nodes was lost'))
  }

  #receiveEnd(): void {
    this.#hasAllData = true
    this.push(null)
  }

  #receiveData(payload: Buffer): void {
    // Headers count, so that empty datagrams are bounded too.
    this.#window.receive(headerBytes + payload.length)
    // A payload that has to wait is copied. As a view it would keep the whole chunk of the socket in memory.
    if (this.push(this.readableFlowing === true ? payload : Buffer.from(payload))) this._read()
  }

  #receiveCredit(bytes: number): void {
    this.#creditBytes += bytes
    const resume = this.#blocked
    this.#blocked = undefined
    resume?.()
  }

  override _read(): void {
    if (!this.#window.isCreditDue) return
    const credit = Buffer.allocUnsafe(4)
    credit.writeUInt32BE(this.#window.takeCredit(performance.now()))
    this.#send(frameTypes.credit, credit)
  }

  override _write(chunk: Buffer, encoding: BufferEncoding, done: Done): void {
    if (this.#creditBytes <= 0) {
      this.#blocked = () => this._write(chunk, encoding, done)
      return
    }
    const piece = chunk.subarray(0, payloadBytesMax)
    const bytes = headerBytes + piece.length
    this.#creditBytes -= bytes
    this.#queue.add(this.#sender, {
      bytes,
      send: () => this.#send(frameTypes.data, piece),
      sent: () => (piece.length === chunk.length ? done() : this._write(chunk.subarray(piece.length), encoding, done)),
    })
  }

  override _final(done: Done): void {
    this.#send(frameTypes.end)
    done()
  }

  override _destroy(error: Error | null, done: Done): void {
    const waiting = this.#queue.remove(this.#sender)
    const isComplete = this.readableEnded && this.writableFinished
    if (!isComplete && !this.#isReset) {
      if (waiting !== undefined) this.#sendLastAnswer(waiting)
      this.#send(frameTypes.reset, Buffer.from(error?.message.slice(0, 500) ?? 'connection reset'))
    }
    done(error)
  }

  /** A server that refuses a request answers and closes, which resets its socket. The reset must not overtake that answer. */
  #sendLastAnswer(waiting: Piece): void {
    if (this.writableObjectMode || this.writableLength > smallBytes) return
    waiting.send()
    const rest = Buffer.concat(this.writableBuffer.map(({ chunk }) => chunk))
    if (rest.length > 0 && this.#creditBytes > 0) this.#send(frameTypes.data, rest)
  }
}
