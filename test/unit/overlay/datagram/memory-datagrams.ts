/** An in-memory replacement for UDP sockets, with which tests can drop, duplicate or alter datagrams. */
import { SkeinError } from '../../../../lib/base/errors.js'
import type { DatagramReader, DatagramSocket } from '../../../../lib/overlay/datagram/datagram-socket.js'

/** Returns the copies of a datagram that arrive: none to drop it, or several to duplicate it. */
export type Delivery = (from: string, to: string, bytes: Uint8Array) => readonly Uint8Array[]

/** An in-process network. Datagrams wait until `deliver` is called, so a test controls the order of events. */
export class MemoryDatagrams {
  readonly #sockets = new Map<string, MemorySocket>()
  #inFlight: { readonly from: string; readonly to: string; readonly bytes: Uint8Array }[] = []
  /** By default each datagram arrives once, unchanged. */
  delivery: Delivery = (_from, _to, bytes) => [bytes]

  /** @throws {SkeinError} ERR_SKEIN_PORT_IN_USE */
  bind(address: string): DatagramSocket {
    if (this.#sockets.has(address))
      throw new SkeinError('ERR_SKEIN_PORT_IN_USE', `UDP ${address} is taken by another process`, { address })
    const socket = new MemorySocket(address, {
      post: (to, bytes) => this.#inFlight.push({ from: address, to, bytes }),
      closed: () => this.#sockets.delete(address),
    })
    this.#sockets.set(address, socket)
    return socket
  }

  /** Delivers datagrams, replies included, until none is in flight. Returns the number delivered. */
  deliver(): number {
    let arrived = 0
    while (this.#inFlight.length > 0) {
      const flying = this.#inFlight
      this.#inFlight = []
      for (const { from, to, bytes } of flying) {
        for (const copy of this.delivery(from, to, bytes)) {
          arrived++
          this.#sockets.get(to)?.arrive(from, copy)
        }
      }
    }
    return arrived
  }
}

interface Wire {
  post(to: string, bytes: Uint8Array): void
  closed(): void
}

class MemorySocket implements DatagramSocket {
  readonly address: string
  readonly localFaults = 0
  readonly #wire: Wire
  #read: DatagramReader | undefined
  #isClosed = false

  constructor(address: string, wire: Wire) {
    this.address = address
    this.#wire = wire
  }

  open(read: DatagramReader): void {
    this.#read = read
  }

  send(address: string, bytes: Uint8Array): boolean {
    // A copy: the sender may use its array again.
    if (!this.#isClosed) this.#wire.post(address, bytes.slice())
    return !this.#isClosed
  }

  arrive(from: string, bytes: Uint8Array): void {
    this.#read?.(from, bytes)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#wire.closed()
  }
}
