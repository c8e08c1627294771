/**
 * A tunnel multiplexes connections between the proxies of two nodes, so that a client accepted on one node can reach a task on
 * the other. It also carries pings, and notices that a task is draining or unhealthy.
 */
import { once } from 'node:events'
import type { Duplex } from 'node:stream'
import { boolean, natural, object, oneOf, optional, string } from '../../../../base/wire/decode.js'
import type { PortRef } from '../../../discovery/index.js'
import type { TrafficKind } from '../../destination.js'
import { FrameReader, frameTypes, headerOf } from './frames.js'
import { SendQueue } from './send-queue.js'
import { TunnelStream } from './stream.js'
import { ReceiveWindow, TunnelPath } from './window.js'

export interface OpenRequest {
  readonly task: string
  readonly port: PortRef
  /** The kind of traffic, which decides how long a drain waits for the connection. */
  readonly carries: TrafficKind
  /** The opening node has no better task, and takes this one even if it is unhealthy. */
  readonly isLastResort: boolean
  /** The client is a task of the same service, so it may connect to a task that is still starting. */
  readonly isSibling?: boolean | undefined
}

/** What a node announces about one of its tasks. */
export type TunnelNotice = 'draining' | 'unhealthy' | 'closeStreams'

export interface TunnelUser {
  /** Connects `stream` to a task of this node. Calls `accept` before it writes, or destroys the stream with the reason. */
  serve(request: OpenRequest, stream: Duplex, accept: () => void): void
  notice(task: string, notice: TunnelNotice): void
  /** The other end broke the protocol, and the tunnel closes. */
  malformed(): void
}

const streamsMax = 65_536
/** An unused tunnel is probed this often, which also keeps address translation from forgetting it. */
const idleProbeTicks = 15
/** No data is added while the socket holds this much that the kernel has not taken. */
const socketBytesMax = 1024 * 1024
const nothing = Buffer.alloc(0)

const readOpen = object({
  task: string,
  isLastResort: boolean,
  isSibling: optional(boolean),
  carries: oneOf('tcp', 'session', 'http'),
  port: object({ protocol: oneOf('tcp', 'udp'), name: optional(string), target: optional(natural), isOnly: optional(boolean) }),
})

/** Many connections between two nodes over one socket. Either end may open streams. */
export class Tunnel {
  readonly #socket: Duplex
  readonly #user: TunnelUser
  readonly #streams = new Map<number, TunnelStream>()
  /** The round-trip time and the memory budget, from which the streams size their flow-control windows. */
  readonly #path = new TunnelPath()
  /** Only data waits here. All other frames overtake it. */
  readonly #queue = new SendQueue({
    path: this.#path,
    sendPing: () => this.#send(frameTypes.ping, 0),
    isSocketFull: () => this.#socket.writableNeedDrain && this.#socket.writableLength >= socketBytesMax,
    nowMs: () => performance.now(),
  })
  /** The dialler uses odd ids and the listener even ids. */
  #nextId: number
  #quietTicks = 0
  /**
   * Ticks since the oldest unanswered ping. Ticks are counted rather than time, so that a stall of this process is not blamed on
   * the other node.
   */
  unansweredTicks = 0

  constructor(socket: Duplex, side: 'dialler' | 'listener', user: TunnelUser) {
    this.#socket = socket
    this.#user = user
    this.#nextId = side === 'dialler' ? 1 : 2
    const reader = new FrameReader((type, id, payload) => this.#receive(type, id, payload))
    socket.on('data', (chunk: Buffer) => {
      this.#quietTicks = 0
      this.unansweredTicks = 0
      try {
        reader.push(chunk)
      } catch {
        user.malformed() // after a bad frame, the position of the next frame is unknown
        this.close()
      }
    })
    for (const event of ['error', 'end', 'close']) socket.on(event, () => this.close())
    socket.on('drain', () => this.#queue.serve()).resume()
  }

  get isIdle(): boolean {
    return this.#streams.size === 0
  }

  /** The stream emits `connect`, or closes with the reason in `errored`. */
  open(request: OpenRequest): Duplex {
    do this.#nextId = (this.#nextId + 2) >>> 0
    while (this.#streams.has(this.#nextId))
    this.#send(frameTypes.open, this.#nextId, Buffer.from(JSON.stringify(request)))
    return this.#add(this.#nextId, request.port)
  }

  announce(task: string, notice: TunnelNotice): void {
    this.#send(frameTypes[notice], 0, Buffer.from(task))
  }

  /** Call once a second. */
  tick(): void {
    this.#quietTicks++
    if (this.unansweredTicks > 0) this.unansweredTicks++
    else if (this.#quietTicks > (this.#streams.size > 0 ? 1 : idleProbeTicks)) {
      this.unansweredTicks = 1
      this.#queue.ping()
    }
  }

  /** Closes the tunnel after the other end has read all frames, or after a second. */
  async end(): Promise<void> {
    this.#queue.serve(true)
    await once(this.#socket.end(), 'close', { signal: AbortSignal.timeout(1_000) }).catch(() => this.close())
  }

  close(): void {
    this.#socket.destroy()
    for (const stream of this.#streams.values()) stream.orphan()
  }

  #add(id: number, { protocol }: PortRef): TunnelStream {
    this.#queue.measure()
    // Datagrams are better dropped than queued, so their window stays small.
    const window = new ReceiveWindow(this.#path, { canGrow: protocol === 'tcp' })
    const stream = new TunnelStream(protocol, window, this.#queue, (type, payload) => this.#send(type, id, payload))
    this.#streams.set(id, stream)
    return stream.on('close', () => {
      this.#streams.delete(id)
      window.close()
    })
  }

  /** Unknown types are ignored, so that a later release can add some. */
  #receive(type: number, id: number, payload: Buffer): void {
    if (type === frameTypes.open) this.#serve(id, payload)
    else if (type === frameTypes.ping) this.#send(frameTypes.pong, 0)
    else if (type === frameTypes.pong) this.#queue.receivePong()
    else if (type === frameTypes.draining) this.#user.notice(payload.toString(), 'draining')
    else if (type === frameTypes.unhealthy) this.#user.notice(payload.toString(), 'unhealthy')
    else if (type === frameTypes.closeStreams) this.#user.notice(payload.toString(), 'closeStreams')
    else this.#streams.get(id)?.receive(type, payload)
  }

  #serve(id: number, payload: Buffer): void {
    if (this.#streams.has(id)) throw new RangeError(`stream ${id} is open already`)
    const request = readOpen(JSON.parse(payload.toString()), 'open')
    const stream = this.#add(id, request.port)
    if (this.#streams.size > streamsMax) stream.destroy(new Error(`the tunnel has ${streamsMax} connections already`))
    else this.#user.serve(request, stream, () => this.#send(frameTypes.accept, id))
  }

  /** All frames of one turn of the event loop leave in one write. */
  #send(type: number, id: number, payload: Buffer = nothing): void {
    const socket = this.#socket
    if (!socket.writable) return
    if (socket.writableCorked === 0) {
      socket.cork()
      setImmediate(() => socket.uncork())
    }
    socket.write(headerOf(type, id, payload.length))
    if (payload.length > 0) socket.write(payload)
  }
}
