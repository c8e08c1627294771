/**
 * Manages a proxy's tunnels: the multiplexed connections to other nodes' proxies, over which it reaches their tasks. When a new
 * proxy replaces an old one, it gets detours: local sockets through which it uses the old proxy's tunnels until it has its own.
 */
import type { Socket } from 'node:net'
import type { TunnelTicket } from '../../tickets.js'
import { ignoreError, spliceOnConnect } from '../splice.js'
import { acceptTunnel, dialTunnel } from './handshake.js'
import { Tunnel, type TunnelNotice, type TunnelUser } from './tunnel.js'

export interface TunnelsDeps {
  /** Gets a one-time ticket from the other node, which authenticates a new tunnel. */
  fetchTicket(node: string, address: string): Promise<TunnelTicket>
  /** The handlers for the connections and notices that arrive from this node. */
  userFor(node: string): TunnelUser
  /** Whether the failure detector suspects the node. */
  isSilent(node: string): boolean
  /** A tunnel is closed because the other node does not respond. */
  lost(): void
  /** The result of `reaches` may have changed. */
  changed(): void
}

/**
 * Seconds without a response until a tunnel closes, and with it every connection in it. The short limit applies when the failure
 * detector agrees. It bounds how long a dead node delays a drain.
 */
const unansweredMax = { silent: 2, alive: 10 }
/** After a failed dial, further attempts fail at once for this long. */
const redialMs = 250

/** The tunnels of one node. They are dialled on first use, and stay until the other node is gone. */
export class TunnelPool {
  readonly #deps: TunnelsDeps
  /** Two nodes that dial each other at the same moment have two tunnels. The newest is last. */
  readonly #open = new Map<string, readonly Tunnel[]>()
  readonly #dials = new Map<string, Promise<Tunnel>>()
  /** By node, the detour through this proxy's predecessor. It is used until this proxy has a tunnel of its own. */
  readonly #detours = new Map<string, Tunnel>()
  /** The other ends of the successor's detours. */
  readonly #offered = new Map<string, Tunnel>()
  #keptOpen: ReadonlyMap<string, string> = new Map()
  #isStopped = false

  constructor(deps: TunnelsDeps) {
    this.#deps = deps
  }

  get size(): number {
    return this.#open.size
  }

  /** True if no connection and no successor needs these tunnels. */
  get isIdle(): boolean {
    return this.#offered.size === 0 && [...this.#open.values()].flat().every(({ isIdle }) => isIdle)
  }

  /** The nodes that are reached without a dial. */
  nodes(): readonly string[] {
    return [...new Set([...this.#open.keys(), ...this.#detours.keys()])]
  }

  reaches(node: string): boolean {
    return this.#best(node) !== undefined
  }

  async to(node: string, address: string): Promise<Tunnel> {
    return this.#best(node) ?? (await (this.#dials.get(node) ?? this.#dial(node, address)))
  }

  useDetour(node: string, socket: Socket): void {
    this.#detours.set(node, new Tunnel(socket, 'dialler', this.#userFor(node)))
    socket.once('close', () => {
      this.#detours.delete(node)
      this.#deps.changed()
    })
  }

  offerDetour(node: string, socket: Socket): void {
    const serve: TunnelUser['serve'] = (request, stream, accept) => {
      const onward = this.#best(node)?.open(request)
      if (onward === undefined) stream.destroy(new Error('the connection between the nodes was lost'))
      else spliceOnConnect(stream, onward, accept)
    }
    const tunnel = new Tunnel(socket, 'listener', { serve, notice: ignoreError, malformed: ignoreError })
    this.#offered.set(node, tunnel)
    socket.once('close', () => this.#offered.get(node) === tunnel && this.#offered.delete(node))
  }

  hasDetour(node: string): boolean {
    return this.#detours.has(node)
  }

  async accept(node: string, ticket: TunnelTicket, socket: Socket): Promise<void> {
    this.#add(node, await acceptTunnel(socket, ticket), 'listener')
  }

  announce(task: string, notice: TunnelNotice): void {
    for (const tunnel of [...this.#open.values()].flat()) tunnel.announce(task, notice)
  }

  /** Call once a second. */
  tick(): void {
    for (const [node, tunnels] of this.#open) {
      for (const tunnel of tunnels) {
        tunnel.tick()
        if (tunnel.unansweredTicks <= unansweredMax[this.#deps.isSilent(node) ? 'silent' : 'alive']) continue
        this.#deps.lost()
        tunnel.close()
      }
    }
    for (const [node, detour] of this.#detours) if (detour.isIdle && this.#open.has(node)) detour.close()
    for (const [node, offered] of this.#offered) if (!this.reaches(node)) offered.close()
    this.keep(this.#keptOpen)
  }

  /** Resolves when the other nodes have received everything sent so far, or their tunnels have closed. */
  async end(): Promise<void> {
    await Promise.all([...this.#open.values()].flat().map((tunnel) => tunnel.end()))
  }

  /**
   * Sets the nodes, with their addresses, to which tunnels are kept open. A node that accepts no connections makes its tasks
   * reachable this way.
   */
  keep(addresses: ReadonlyMap<string, string>): void {
    this.#keptOpen = addresses
    // After a failure the next tick tries again.
    for (const [node, address] of addresses) if (!this.#open.has(node) && !this.#dials.has(node)) void this.#dial(node, address)
  }

  close(node: string): void {
    for (const tunnel of this.#open.get(node) ?? []) tunnel.close()
    this.#detours.get(node)?.close()
  }

  stop(): void {
    this.#isStopped = true
    for (const node of this.nodes()) this.close(node)
  }

  #best(node: string): Tunnel | undefined {
    return this.#open.get(node)?.at(-1) ?? this.#detours.get(node)
  }

  #userFor(node: string): TunnelUser {
    const user = this.#deps.userFor(node)
    return {
      ...user,
      notice: (task, notice) => {
        this.#offered.get(node)?.announce(task, notice)
        user.notice(task, notice)
      },
    }
  }

  #dial(node: string, address: string): Promise<Tunnel> {
    if (address === '') throw new Error(`node ${node} only dials out, and has not connected to this node`)
    const dial = this.#deps
      .fetchTicket(node, address)
      .then(async (ticket) => this.#add(node, await dialTunnel(address, ticket), 'dialler'))
    this.#dials.set(node, dial)
    const forget = (): boolean => this.#dials.delete(node)
    dial.then(forget, () => setTimeout(forget, redialMs).unref())
    return dial
  }

  #add(node: string, socket: Socket, side: 'dialler' | 'listener'): Tunnel {
    const tunnel = new Tunnel(socket, side, this.#userFor(node))
    this.#open.set(node, [...(this.#open.get(node) ?? []), tunnel])
    socket.once('close', () => {
      const rest = this.#open.get(node)?.filter((each) => each !== tunnel) ?? []
      if (rest.length === 0) this.#open.delete(node)
      else this.#open.set(node, rest)
      this.#deps.changed()
    })
    this.#deps.changed()
    if (this.#isStopped) tunnel.close()
    return tunnel
  }
}
