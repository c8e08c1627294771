/**
 * The native handles behind Node's sockets. Node has no public way to pass a socket to a process other than a child, so this file
 * reaches below `node:net`. It uses only what Node's own channel to a child uses.
 */
import type { Socket as UdpSocket } from 'node:dgram'
import { type Server, Socket } from 'node:net'

export interface SocketHandle {
  readonly fd: number
  close(): void
  getsockname?(out: { family?: string }): number
  /** Only for UDP. */
  recvStop?(): number
}

interface Pipe extends SocketHandle {
  open(fd: number): number
  /** Node 24 passes no request, and gets one back if the write needs it. */
  writeBuffer(request: { handle: SocketHandle } | null, data: Buffer, attached?: SocketHandle): unknown
}

/** libuv's type of a pipe that can carry handles. */
const ipcPipe = 2

export function handleOf(socket: Server | Socket | UdpSocket): SocketHandle {
  const state = Object.getOwnPropertySymbols(socket).find(({ description }) => description === 'state symbol')
  return 'send' in socket ? Reflect.get(socket, state ?? '').handle : Reflect.get(socket, '_handle')
}

/** True for the handle of a TCP or UDP socket. */
export function isHandle(value: unknown): value is SocketHandle {
  return typeof (value as SocketHandle | undefined)?.getsockname === 'function'
}

/** The socket does not read until it is resumed. */
export function socketOver(handle: SocketHandle): Socket {
  return new Socket({ handle, readable: true, writable: true, pauseOnCreate: true } as object)
}

/** A Unix socket whose writes can carry handles. */
export class HandleCarrier {
  readonly socket: Socket
  /** In the order of arrival. A handle arrives with the first byte of its write. */
  readonly received: SocketHandle[] = []
  readonly #attached = new WeakMap<Buffer, SocketHandle>()

  private constructor(pipe: Pipe) {
    const write = pipe.writeBuffer.bind(pipe)
    pipe.writeBuffer = (request, data) => {
      const result = write(request, data, this.#attached.get(data))
      if (request !== null) request.handle = pipe // Node has put the attached handle here, but finds the socket by this field
      return result
    }
    Object.defineProperty(pipe, 'pendingHandle', { set: (handle: SocketHandle) => this.received.push(handle) })
    // A batch of writes would bypass `writeBuffer`.
    this.socket = Object.assign(socketOver(pipe), { _writev: undefined })
  }

  /** The socket emits `connect` or `error`. */
  static connect(path: string): HandleCarrier {
    // Node does not export its `Pipe` class, so a throwaway socket supplies the constructor.
    const model = new Socket().on('error', () => undefined).connect({ path: '/' })
    const carrier = new HandleCarrier(pipeLike(model))
    model.destroy()
    carrier.socket.connect({ path })
    return carrier
  }

  /** @param accepted A socket that has never read. It shares its descriptor with the carrier, so it must never be closed. */
  static over(accepted: Socket): HandleCarrier {
    const pipe = pipeLike(accepted.unref())
    const code = pipe.open(handleOf(accepted).fd)
    if (code !== 0) throw new Error(`a local socket cannot be opened: error ${code}`)
    return new HandleCarrier(pipe)
  }

  write(data: Buffer, attached: SocketHandle | undefined, written: (error?: Error | null) => void): void {
    if (attached !== undefined) this.#attached.set(data, attached)
    this.socket.write(data, written)
  }
}

function pipeLike(socket: Socket): Pipe {
  return Reflect.construct(handleOf(socket).constructor, [ipcPipe])
}
