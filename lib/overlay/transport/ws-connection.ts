import type { TLSSocket } from 'node:tls'
import type { WebSocket } from 'ws'
import { messageOf } from '../../base/errors.js'
import { bindingBytes, type LinkSide } from '../../security/index.js'
import type { Connection, ConnectionEnd, ConnectionUser } from './transport.js'
import { PlainFrames, plainFrame } from './ws-frames.js'

/** Label of the keying material that binds proofs to a connection (RFC 9266 §2). */
const bindingLabel = 'EXPORTER-Channel-Binding'
/** `ws` writes a frame's head and its payload as two chunks. Up to this size, copying both into one chunk costs less. */
const smallBytesMax = 2048

/** An upgraded socket. Plain frames take the short way of `ws-frames`, and `ws` handles all others. */
export class WsConnection implements Connection {
  readonly remote: string
  readonly certificate: Uint8Array | undefined
  readonly shown: Uint8Array | undefined
  readonly binding: Uint8Array
  readonly #socket: WebSocket
  readonly #tls: TLSSocket
  readonly #side: LinkSide
  #user: ConnectionUser | undefined
  #end: ConnectionEnd | undefined
  #fault: Error | undefined
  /** Calls of `cork` in this tick. */
  #corks = 0
  #wasBurst = false

  constructor(socket: WebSocket, tls: TLSSocket, remote: string, side: LinkSide) {
    this.remote = remote
    this.certificate = tls.getPeerX509Certificate()?.raw
    this.shown = tls.getX509Certificate()?.raw
    this.binding = tls.exportKeyingMaterial(bindingBytes, bindingLabel, Buffer.alloc(0))
    this.#socket = socket
    this.#tls = tls
    this.#side = side
    // Pause until `open` supplies a receiver.
    socket.pause()
    this.#read((message) => this.#user?.message(message))
    socket.on('error', (error) => {
      this.#fault = error
    })
    socket.once('close', (code, reason) => this.#closed(code, reason.toString()))
  }

  /** Stands in for the reader of `ws` until a frame is not plain, which is usually the close frame. */
  #read(take: (message: Buffer) => void): void {
    const tls = this.#tls
    const [general, ...others] = tls.listeners('data') as ((chunk: Buffer) => void)[]
    if (general === undefined || others.length > 0) {
      this.#socket.on('message', take) // this version of `ws` reads in another way
      return
    }
    const frames = new PlainFrames(this.#side === 'dialler' ? 'acceptor' : 'dialler', take)
    const plain = (chunk: Buffer): void => {
      const rest = frames.add(chunk)
      if (rest === undefined || tls.destroyed) return
      this.#socket.on('message', take)
      tls.on('data', general).off('data', plain)
      general.call(tls, rest)
    }
    tls.on('data', plain).off('data', general)
  }

  get bufferedBytes(): number {
    return this.#socket.bufferedAmount
  }

  open(user: ConnectionUser): void {
    this.#user = user
    const ended = this.#end
    if (ended === undefined) this.#socket.resume()
    else queueMicrotask(() => user.closed(ended))
  }

  send(message: Uint8Array): void {
    // Without compression `ws` queues nothing, so both ways keep their order.
    if (message.length <= smallBytesMax && this.#socket.readyState === this.#socket.OPEN)
      this.#tls.write(plainFrame(message, this.#side), this.#written)
    else this.#socket.send(message, { binary: true }, this.#written)
  }

  /** A send error is followed by `close`, which reports it. */
  readonly #written = (): void => {
    if (this.#end === undefined) this.#user?.drained()
  }

  cork(): void {
    if (this.#corks++ === 0) process.nextTick(this.#uncork)
    // A lone message leaves at once, so that the other end works meanwhile. The previous tick predicts whether more will follow.
    if ((this.#wasBurst || this.#corks > 1) && this.#tls.writableCorked === 0) this.#tls.cork()
  }

  readonly #uncork = (): void => {
    this.#wasBurst = this.#corks > 1
    this.#corks = 0
    this.#tls.uncork()
  }

  close(reason: string): void {
    // A paused socket would never read the other end's close frame.
    this.#socket.resume()
    this.#socket.close(1000, shortened(reason))
  }

  destroy(): void {
    this.#tls.uncork()
    this.#socket.terminate()
  }

  #closed(code: number, reason: string): void {
    // 1006: the socket ended without a close frame (RFC 6455 §7.4.1).
    this.#end = {
      evidence: code === 1006 ? 'reset' : 'closed',
      reason: reason || (this.#fault === undefined ? '' : messageOf(this.#fault)),
    }
    this.#user?.closed(this.#end)
  }
}

/** The longest reason in a close frame (RFC 6455 §5.5). Counted in bytes, as a reason may quote non-ASCII text from the peer. */
const reasonMaxBytes = 123

function shortened(reason: string): string {
  const bytes = Buffer.from(reason)
  if (bytes.length <= reasonMaxBytes) return reason
  // A character cut in half is read as a replacement character, which is longer.
  return bytes
    .subarray(0, reasonMaxBytes)
    .toString()
    .replace(/\uFFFD+$/, '')
}
