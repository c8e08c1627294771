/**
 * Opens and tracks a proxy's listening sockets, so that they can be handed to a new proxy process that replaces it. That
 * successor gets the very same sockets, including the kernel's accept queue, so no client is refused.
 */
import type { Socket as UdpSocket } from 'node:dgram'
import type { Server } from 'node:net'
import { formatClaim, type PortClaim } from '../../../model/traffic/port.js'
import { bindTcp, bindUdp } from '../bind.js'
import { handleOf, type SocketHandle } from '../handles.js'

export class ListeningSockets {
  readonly #open = new Map<string, Server | UdpSocket>()
  readonly #inherited = new Map<string, SocketHandle>()
  #isRetired = false

  /** @param key Names the socket's purpose, in the same way in every release. */
  async open(claim: PortClaim, key = formatClaim(claim)): Promise<Server | UdpSocket> {
    if (this.#isRetired) throw new Error('another proxy has taken over')
    const handle = this.#inherited.get(key)
    this.#inherited.delete(key)
    const socket: Server | UdpSocket = await (claim.protocol === 'tcp' ? bindTcp(claim, handle) : bindUdp(claim, handle))
    this.#open.set(key, socket)
    return socket
  }

  /** The handles of the open sockets, by key. */
  handles(): ReadonlyMap<string, SocketHandle> {
    for (const [key, socket] of this.#open) if (!handleOf(socket)) this.#open.delete(key)
    return new Map([...this.#open].map(([key, socket]) => [key, handleOf(socket)]))
  }

  inherit(key: string, handle: SocketHandle): void {
    this.#inherited.set(key, handle)
  }

  isInherited(claim: PortClaim): boolean {
    return this.#inherited.has(formatClaim(claim))
  }

  dropUnclaimed(): void {
    for (const handle of this.#inherited.values()) handle.close()
    this.#inherited.clear()
  }

  /** Leaves all new clients to the successor. UDP sockets can still send the replies that are under way. */
  retire(): void {
    this.#isRetired = true
    for (const socket of this.#open.values()) {
      if ('send' in socket) handleOf(socket)?.recvStop?.()
      else socket.close()
    }
  }
}
