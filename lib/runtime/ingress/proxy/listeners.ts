/**
 * Keeps the proxy's listening ports open. Each part of the proxy (an owner, such as `http`) declares the ports that it wants, and
 * a port that cannot be bound is retried until it is no longer wanted.
 */
import type { Socket as UdpSocket } from 'node:dgram'
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { formatClaim, type PortClaim } from '../../../model/traffic/port.js'
import { describeBindError } from '../bind.js'
import type { IngressCounters } from './counters.js'
import { OpenConnections } from './open-connections.js'
import { PortLock } from './port-lock.js'
import type { ListeningSockets } from './sockets.js'
import { ignoreError, resetConnection } from './splice.js'

export interface DesiredListener extends PortClaim {
  /**
   * True for a public port. If several peers of the cluster run on this host, whichever holds the port's lock serves it for all.
   */
  readonly isShared: boolean
  /** Whether this public port still serves anything, given a test of whether a service can be reached. */
  works?(isServed: (service: string) => boolean): boolean
  /** Called while the port is suspended, to send its remaining clients elsewhere. */
  dismissClients?(): void
  /** Takes a TCP connection, which is paused and may be half open. The function of the latest `want` is used. */
  onConnection?(client: Socket): void
  /** Takes the UDP socket, each time the port is opened. */
  onSocket?(socket: UdpSocket): void
}

export type ListenerStatus =
  /** `shared`: another peer on this host serves the port. */
  | { readonly state: 'listening' | 'shared' | 'closed' }
  | { readonly state: 'failed'; readonly why: string; readonly code: string | undefined }

export interface SharedPort {
  readonly owner: string
  readonly claim: PortClaim
  readonly status: ListenerStatus
}

export interface ListenersDeps {
  readonly cluster: string
  readonly nodeName: string
  readonly counters: IngressCounters
  readonly sockets: ListeningSockets
  warn(message: string): void
}

/** TCP clients of one node. Further clients are reset. */
const clientsMax = 50_000
/** Pauses between the first attempts, while the previous holder may still be closing the port. Then the port counts as failed. */
const quickRetriesMs = [2, 10, 50, 200, 500]
const retryMs = 1_000

export class PortListeners {
  readonly clients = new OpenConnections<Socket>()
  /** Whether a client of a wanted port meant to reach something else. Such a client is reset. */
  isStray: (client: Socket) => boolean = () => false
  readonly #deps: ListenersDeps
  readonly #byOwner = new Map<string, Map<string, PortListener>>()
  #isAllowed: (port: DesiredListener) => boolean = () => true
  #isFrozen = false
  readonly #wanted = new Map<string, readonly DesiredListener[]>()
  #isSuspended: (port: DesiredListener) => boolean = () => false

  constructor(deps: ListenersDeps) {
    this.#deps = deps
  }

  /** Sets all ports of one owner. Closing a port leaves its TCP connections open. */
  want(owner: string, ports: readonly DesiredListener[]): void {
    if (this.#isFrozen && ports.some(this.#isAllowed)) return
    this.#wanted.set(owner, ports)
    const open = ports.filter((port) => this.#isAllowed(port) && !this.#isSuspended(port))
    const wanted = new Map(open.map((port) => [formatClaim(port), port]))
    const listeners = this.#byOwner.get(owner) ?? new Map<string, PortListener>()
    this.#byOwner.set(owner, listeners)
    for (const [key, listener] of listeners) {
      if (wanted.has(key)) continue
      listener.close()
      listeners.delete(key)
    }
    for (const [key, port] of wanted) {
      const listener = listeners.get(key) ?? new PortListener(port, this.#deps, this).start()
      listener.wanted = port
      listeners.set(key, listener)
    }
  }

  /** Waits for the outcome of the first attempts to open the port. */
  async status(owner: string, claim: PortClaim): Promise<ListenerStatus> {
    return (await this.#byOwner.get(owner)?.get(formatClaim(claim))?.status()) ?? { state: 'closed' }
  }

  /** The ports for clients outside the cluster, without waiting for any. */
  shared(): readonly SharedPort[] {
    return [...this.#byOwner].flatMap(([owner, listeners]) =>
      [...listeners.values()]
        .filter(({ wanted }) => wanted.isShared)
        .map(({ wanted, current }) => ({ owner, claim: wanted, status: current })),
    )
  }

  /** Counts a new client of any port. Returns false if the node is full and has reset the client. */
  admit(client: Socket): boolean {
    const isFull = this.clients.size >= clientsMax
    this.#deps.counters.add(isFull ? 'refused' : 'connections')
    this.clients.add(client.on('error', ignoreError), client)
    if (isFull) resetConnection(client)
    return !isFull
  }

  /** Closes these ports, and opens the other wanted ones again. */
  suspend(isSuspended: (port: DesiredListener) => boolean): void {
    this.#isSuspended = isSuspended
    for (const [owner, ports] of this.#wanted) {
      this.want(owner, ports)
      for (const port of ports.filter(isSuspended)) port.dismissClients?.()
    }
  }

  /** Closes all ports for good. */
  close(): void {
    this.#restrict(() => false)
  }

  /** Opens no further port, and ignores changes of the open ones. */
  freeze(): void {
    this.#isFrozen = true
  }

  /** Closes the shared ports for good. Those are the ports that clients outside the cluster use. */
  closeShared(): void {
    this.#restrict(({ isShared }) => !isShared)
  }

  #restrict(isAllowed: (port: DesiredListener) => boolean): void {
    this.#isAllowed = isAllowed
    for (const [owner, listeners] of this.#byOwner) {
      const ports = [...listeners.values()].map(({ wanted }) => wanted)
      this.want(owner, ports)
    }
  }
}

class PortListener {
  wanted: DesiredListener
  readonly #deps: ListenersDeps
  readonly #all: PortListeners
  readonly #closing = new AbortController()
  readonly #settled = Promise.withResolvers<void>()
  #status: ListenerStatus = { state: 'closed' }
  #failures = 0

  constructor(wanted: DesiredListener, deps: ListenersDeps, all: PortListeners) {
    this.wanted = wanted
    this.#deps = deps
    this.#all = all
  }

  start(): this {
    void this.#run()
    return this
  }

  get current(): ListenerStatus {
    return this.#status
  }

  async status(): Promise<ListenerStatus> {
    await this.#settled.promise
    return this.#status
  }

  close(): void {
    this.#closing.abort()
    this.#settle({ state: 'closed' })
  }

  async #run(): Promise<void> {
    const { signal } = this.#closing
    const lock = new PortLock(this.#deps.cluster, formatClaim(this.wanted))
    while (!signal.aborted) {
      // A socket inherited from the proxy that this one replaces is already bound. Serve it at once, and take the lock when it is
      // free.
      const isInherited = this.#deps.sockets.isInherited(this.wanted)
      if (isInherited && this.wanted.isShared) void lock.holdWhenFree(signal)
      // Undefined if another peer has the lock. `ignoreError` serves as a no-op where no lock is taken.
      const release = this.wanted.isShared && !isInherited ? await lock.take() : ignoreError
      try {
        if (release === undefined) await lock.wait(() => this.#settle({ state: 'shared' }), signal)
        else await this.#listen(signal)
      } catch (error) {
        if (this.#failures >= quickRetriesMs.length) this.#fail(error)
      }
      release?.()
      await sleep(quickRetriesMs[this.#failures++] ?? retryMs, undefined, { signal }).catch(ignoreError)
    }
  }

  async #listen(signal: AbortSignal): Promise<void> {
    const bound = await this.#deps.sockets.open(this.wanted)
    // A failed accept or send costs one client, not the port.
    bound.on('error', () => this.#deps.counters.add('socket_errors'))
    if ('send' in bound) this.wanted.onSocket?.(bound)
    else bound.on('connection', (client) => this.#all.admit(client) && this.#serve(client))
    this.#settle({ state: 'listening' })
    if (!signal.aborted) await once(signal, 'abort')
    bound.close()
  }

  #serve(client: Socket): void {
    if (this.#all.isStray(client)) resetConnection(client)
    else this.wanted.onConnection?.(client)
  }

  #fail(error: unknown): void {
    const why = describeBindError(this.wanted, this.#deps.nodeName, error)
    if (this.#status.state !== 'failed') this.#deps.warn(why)
    this.#settle({ state: 'failed', why, code: (error as NodeJS.ErrnoException).code })
  }

  #settle(status: ListenerStatus): void {
    if (status.state !== 'failed') this.#failures = 0
    this.#status = status
    this.#settled.resolve()
  }
}
