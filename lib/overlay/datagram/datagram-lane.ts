import type { DatagramSocket } from './datagram-socket.js'
import { dropReasons, PacketCipher, type PacketCipherOptions, type PacketDropReason, payloadMaxBytes } from './packet-cipher.js'

/**
 * An authenticated packet. The sender holds the cluster key, but any holder of that key could have claimed the id in `sender`.
 */
export interface DatagramPacket {
  /** The source address, to which replies go. */
  readonly from: string
  /** Node id. */
  readonly sender: string
  /** A number that increases each time the sender's process starts. */
  readonly epoch: number
  readonly payload: Uint8Array
}

export interface LaneCounters {
  readonly sent: number
  readonly sentBytes: number
  readonly received: number
  readonly receivedBytes: number
  /** Packets not sent because there was no usable encryption key. */
  readonly unsealed: number
  /** Sends that the local operating system refused. */
  readonly localFaults: number
  /** Packets that arrived and were dropped, by reason. */
  readonly dropped: Readonly<Record<PacketDropReason, number>>
}

export type DatagramLaneOptions = PacketCipherOptions

/**
 * Sends and receives encrypted UDP datagrams between the nodes of one cluster. Packets may be lost or reordered, but outsiders
 * cannot forge or replay them. Callers must find out for themselves whether datagrams reach a peer.
 */
export class DatagramLane implements AsyncDisposable {
  readonly #socket: DatagramSocket
  readonly #cipher: PacketCipher
  readonly #dropped = Object.fromEntries(dropReasons.map((reason) => [reason, 0])) as Record<PacketDropReason, number>
  #sent = 0
  #sentBytes = 0
  #received = 0
  #receivedBytes = 0
  #unsealed = 0
  #listener: ((packet: DatagramPacket) => void) | undefined

  /** Takes ownership of the socket. */
  constructor(socket: DatagramSocket, options: DatagramLaneOptions) {
    this.#socket = socket
    this.#cipher = new PacketCipher(options)
    socket.open((from, bytes) => this.#receive(from, bytes))
  }

  /** The actual `host:port`. */
  get address(): string {
    return this.#socket.address
  }

  /** The largest payload of one packet. */
  get payloadMaxBytes(): number {
    return payloadMaxBytes
  }

  /** Id of the key that encrypts outgoing packets, or undefined while no key is known. */
  get keyId(): number | undefined {
    return this.#cipher.keyId
  }

  get counters(): LaneCounters {
    return {
      sent: this.#sent,
      sentBytes: this.#sentBytes,
      received: this.#received,
      receivedBytes: this.#receivedBytes,
      unsealed: this.#unsealed,
      localFaults: this.#socket.localFaults,
      dropped: { ...this.#dropped },
    }
  }

  /** Never throws or blocks. Returns false if the packet could not be encrypted or the address is unreachable from here. */
  send(address: string, payload: Uint8Array): boolean {
    const packet = this.#cipher.seal(payload)
    if (packet === undefined) {
      this.#unsealed++
      return false
    }
    if (!this.#socket.send(address, packet)) return false
    this.#sent++
    this.#sentBytes += packet.length
    return true
  }

  /** Sets the single listener for authenticated packets. */
  onPacket(listener: (packet: DatagramPacket) => void): void {
    this.#listener = listener
  }

  /** Idempotent. */
  async close(): Promise<void> {
    this.#listener = undefined
    await this.#socket.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #receive(from: string, bytes: Uint8Array): boolean {
    const opened = this.#cipher.open(bytes)
    if (!opened.ok) {
      this.#dropped[opened.reason]++
      return false
    }
    this.#received++
    this.#receivedBytes += bytes.length
    const { sender, epoch, payload } = opened
    this.#listener?.({ from, sender, epoch, payload })
    return true
  }
}
