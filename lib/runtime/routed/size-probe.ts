/**
 * Sends UDP packets of chosen sizes through the node's tunnels, and answers those of other nodes. WireGuard's keepalives are
 * small, so they pass on a path that drops the packets of a transfer. Each node has a probe address inside its tunnel device.
 */

import { createSocket, type RemoteInfo, type Socket } from 'node:dgram'
import { probeAddressOf, probePort } from '../../model/routed/network.js'
import type { PlannedPeer, RoutedPlan, RoutedReport } from '../../model/routed/plan.js'
import { PacketSizes } from './packet-sizes.js'
import { mtuOfBlock } from './rules.js'

/** The IPv4 and UDP headers. */
const headerBytes = 28
/** A request is longer, and is answered with its size. */
const answerBytes = 2

export class SizeProbe {
  readonly #node: string
  #socket: Socket | undefined
  /** By probe address. */
  #peers = new Map<string, { readonly node: string; readonly sizes: PacketSizes }>()

  constructor(node: string) {
    this.#node = node
  }

  get narrow(): NonNullable<RoutedReport['narrow']> {
    return [...this.#peers.values()].flatMap(({ node, sizes }) => (sizes.limitBytes ? { node, mtu: sizes.limitBytes } : []))
  }

  /** Call at regular intervals, once the device has the probe address. */
  round(plan: RoutedPlan): void {
    const sizesOf = ({ node, blocks }: PlannedPeer): PacketSizes => {
      const fullBytes = Math.max(...blocks.map((block) => mtuOfBlock(plan, block)))
      const known = this.#peers.get(probeAddressOf(node))?.sizes
      if (known?.fullBytes === fullBytes) return known
      return new PacketSizes(fullBytes, plan.recorded?.narrow?.find((each) => each.node === node)?.mtu)
    }
    const peers = plan.probesSizes ? plan.peers : []
    this.#peers = new Map(peers.map((peer) => [probeAddressOf(peer.node), { node: peer.node, sizes: sizesOf(peer) }]))
    if (peers.length === 0) this.close()
    else this.#socket ??= this.#open()
    for (const [address, { sizes }] of this.#peers)
      for (const size of sizes.nextRound()) this.#send(Buffer.alloc(size - headerBytes), address)
  }

  close(): void {
    this.#socket?.close()
    this.#socket = undefined
  }

  #open(): Socket {
    const socket = createSocket('udp4').on('message', (message, from) => this.#receive(message, from))
    // The address is missing while the device is created again. The next round opens a new socket.
    socket.on('error', () => socket === this.#socket && this.close())
    return socket.bind({ address: probeAddressOf(this.#node), port: probePort, exclusive: true }).unref()
  }

  #receive(message: Buffer, { address }: RemoteInfo): void {
    const peer = this.#peers.get(address)
    if (message.length === answerBytes) peer?.sizes.recordAnswer(message.readUInt16BE())
    else if (peer !== undefined) {
      const answer = Buffer.alloc(answerBytes)
      answer.writeUInt16BE(message.length + headerBytes)
      this.#send(answer, address)
    }
  }

  #send(message: Buffer, address: string): void {
    this.#socket?.send(message, probePort, address, () => undefined) // a packet that cannot be sent is not answered
  }
}
