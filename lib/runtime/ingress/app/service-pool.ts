/**
 * The keep-alive pool for an app's HTTP requests to services. Each request picks a task anew, and reuses an idle connection to
 * it. New connections go through the gateway: a loopback port of the node's proxy, which connects them to the task.
 */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import type { Clock } from '../../../base/clock.js'
import type { HostPort } from '../../../base/host-port.js'
import type { Balancer } from '../../discovery/index.js'
import type { ServiceDestination } from '../destination.js'
import { type Gateway, type GatewayReply, lineOf, readLine } from '../gateway-protocol.js'

export interface PoolDeps {
  readonly balancer: Balancer
  readonly clock: Clock
  openGateway(): Promise<Gateway>
  /** Reports the number of requests on reused connections, which the proxy cannot count itself. */
  countRequests(byTask: ReadonlyMap<string, number>): void
}

interface Connection {
  readonly socket: Socket
  readonly task: string
  /** The task and its port. */
  readonly key: string
  isBusy: boolean
  isReusable: boolean
}

/** Below the keep-alive time of common servers, so that no server closes a connection just as a request is sent. */
const idleMs = 1_500
/**
 * A task that is leaving or has refused a connection is avoided for this long. By then the balancer's task list has the change
 * too.
 */
const avoidMs = 1_000
/** After this time the next address is tried. It allows for one lost SYN. */
const attemptMs = 1_500
/** Requests are reported to the proxy in batches of this time. */
const countMs = 100

export class ServicePool {
  readonly #deps: PoolDeps
  readonly #open = new Set<Connection>()
  readonly #idle = new Map<string, Set<Connection>>()
  /** For each connection that is being opened, the tasks that have left meanwhile. */
  readonly #opening = new Set<Set<string>>()
  #uncounted = new Map<string, number>()
  #isStopping = false

  constructor(deps: PoolDeps) {
    this.#deps = deps
  }

  /**
   * Returns a connection to a task. The socket returns to the pool when it emits `free`, as with Node's own agent.
   * @param wakeMs The extra time to wait if the service is scaled to zero.
   * @throws {Error} if no task accepts
   */
  async take(to: ServiceDestination, wakeMs?: number): Promise<Socket> {
    const { balancer, clock } = this.#deps
    const preferred = balancer.pick(to, clock.now())?.id
    const idle = [...(this.#idle.get(keyOf(preferred, to)) ?? [])].findLast(({ socket }) => socket.writable)
    const connection = idle ?? (await this.#connect(to, preferred, wakeMs))
    if (idle !== undefined) this.#count(idle.task)
    this.#removeFromIdle(connection)
    this.#setBusy(connection, 'busy')
    return connection.socket.setTimeout(0).ref()
  }

  /** Closes the idle connections to a task at once, and the busy connections after their response. */
  leave(task: string): void {
    const { balancer, clock } = this.#deps
    balancer.avoid(task, clock.now() + avoidMs)
    for (const left of this.#opening) left.add(task)
    for (const connection of this.#open) if (connection.task === task) retire(connection)
  }

  stop(): void {
    this.#isStopping = true
    for (const connection of this.#open) retire(connection)
  }

  #count(task: string): void {
    if (this.#uncounted.size === 0)
      this.#deps.clock.after(countMs, () => {
        if (!this.#isStopping) this.#deps.countRequests(this.#uncounted)
        this.#uncounted = new Map()
      })
    this.#uncounted.set(task, (this.#uncounted.get(task) ?? 0) + 1)
  }

  async #connect(to: ServiceDestination, preferred: string | undefined, wakeMs: number | undefined): Promise<Connection> {
    const { balancer, clock, openGateway } = this.#deps
    const { port, token } = await openGateway()
    const socket = connect({ host: '127.0.0.1', port, noDelay: true }).on('error', ignore)
    const left = new Set<string>()
    this.#opening.add(left)
    try {
      socket.write(lineOf({ token, to, preferred }))
      const reply = (await readLine(socket, wakeMs)) as GatewayReply
      if ('why' in reply) throw new Error(reply.why)
      const { task } = reply
      if (preferred !== undefined && task !== preferred) balancer.avoid(preferred, clock.now() + avoidMs)
      return this.#watch({ socket, task, key: keyOf(task, to), isBusy: false, isReusable: !left.has(task) })
    } catch (error) {
      socket.destroy()
      throw error
    } finally {
      this.#opening.delete(left)
    }
  }

  #watch(connection: Connection): Connection {
    const { socket, key, task } = connection
    this.#open.add(connection)
    socket.on('timeout', () => connection.isBusy || socket.destroy())
    socket.on('free', () => {
      this.#setBusy(connection, 'idle')
      // Keep the connection only while its task may still get new requests (`isOffered`).
      if (this.#isStopping || !connection.isReusable || !socket.writable || !this.#deps.balancer.isOffered(task))
        return retire(connection)
      this.#idle.set(key, (this.#idle.get(key) ?? new Set<Connection>()).add(connection))
      socket.setTimeout(idleMs).unref()
    })
    socket.on('close', () => {
      this.#setBusy(connection, 'idle')
      this.#removeFromIdle(connection)
      this.#open.delete(connection)
    })
    return connection
  }

  #setBusy(connection: Connection, state: 'busy' | 'idle'): void {
    const isBusy = state === 'busy'
    if (isBusy !== connection.isBusy) this.#deps.balancer.count(connection.task, isBusy ? 1 : -1)
    connection.isBusy = isBusy
  }

  #removeFromIdle(connection: Connection): void {
    const idle = this.#idle.get(connection.key)
    if (idle?.delete(connection) && idle.size === 0) this.#idle.delete(connection.key)
  }
}

/** Connects, for one request, to the first address that accepts. For servers that no proxy stands in front of. */
export async function connectToAny(addresses: readonly HostPort[]): Promise<Socket> {
  let failure: unknown = new Error('no endpoint is eligible')
  for (const address of addresses) {
    const socket = connect({ ...address, noDelay: true }).on('error', ignore)
    try {
      await once(socket, 'connect', { signal: AbortSignal.timeout(attemptMs) })
      return socket.on('free', () => socket.destroy())
    } catch (error) {
      socket.destroy()
      failure = error
    }
  }
  throw failure
}

function retire(connection: Connection): void {
  connection.isReusable = false
  if (!connection.isBusy) connection.socket.destroy()
}

function keyOf(task: string | undefined, { port }: ServiceDestination): string {
  return `${task} ${port.name} ${port.target}`
}

/** Every socket error is followed by `close`. */
function ignore(): void {}
