import type { TLSSocket } from 'node:tls'
import type { WebSocket } from 'ws'
import { messageOf } from '../../base/errors.js'
import { queueMicrotask, realTimers } from '../../base/timers.js'
import { bindingBytes } from '../../protocol/security/index.js'
import type { Connection, ConnectionEnd, ConnectionUser } from './transport.js'

/** Label of the keying material that binds proofs to a connection (RFC 9266 §2). */
const bindingLabel = 'EXPORTER-Channel-Binding'

/**
 * Adapts an open WebSocket over TLS to the `Connection` interface that peers communicate through. It exposes the certificates and
 * the channel binding, and batches bursts of small messages into one write.
 */
export class WsConnection implements Connection {
  readonly remote: string
  readonly certificate: Uint8Array | undefined
  readonly shown: Uint8Array | undefined
  readonly binding: Uint8Array
  readonly serverName: string | undefined
  readonly #socket: WebSocket
  readonly #tls: TLSSocket
  #user: ConnectionUser | undefined
  #end: ConnectionEnd | undefined
  #fault: Error | undefined
  /** Calls of `cork` in this tick. */
  #corks = 0
  #wasBurst = false

  constructor(socket: WebSocket, tls: TLSSocket, remote: string) {
    this.remote = remote
    this.certificate = tls.getPeerX509Certificate()?.raw
    this.shown = tls.getX509Certificate()?.raw
    this.binding = tls.exportKeyingMaterial(bindingBytes, bindingLabel, Buffer.alloc(0))
    this.serverName = (tls as { servername?: string | false }).servername || undefined
    this.#socket = socket
    this.#tls = tls
    // Pause until `open` supplies a receiver.
    socket.pause()
    socket.on('message', (message: Buffer) => this.#user?.message(message))
    socket.on('error', (error) => {
      this.#fault = error
    })
    socket.once('close', (code, reason) => this.#closed(code, reason.toString()))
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
    this.#socket.send(message, { binary: true }, this.#written)
  }

  /** A send error is followed by `close`, which reports it. */
  readonly #written = (): void => {
    if (this.#end === undefined) this.#user?.drained()
  }

  cork(): void {
    if (this.#corks++ === 0) realTimers.nextTick(this.#uncork)
    // A single message is sent at once, so that the other end can start on it. The previous tick predicts whether more will
    // follow.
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
    this.#socket.close(1000, truncateReason(reason))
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

function truncateReason(reason: string): string {
  return reason.slice(0, new TextEncoder().encodeInto(reason, new Uint8Array(reasonMaxBytes)).read)
}
