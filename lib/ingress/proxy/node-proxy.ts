/** The proxy of one node. Its public methods are the calls that its peer makes. */

import type { Socket } from 'node:net'
import { isDeepStrictEqual } from 'node:util'
import type { ProxyAnswer, ProxyRequest } from '../../contract/peers/proxy.js'
import { Balancer, Catalog } from '../../discovery/index.js'
import type { NamedContainer } from '../../drivers/container-names.js'
import { addressMatcher } from '../../model/address-ranges.js'
import type { CatalogUpdate } from '../../model/catalog.js'
import type { HttpPorts } from '../../model/http-route.js'
import type { Call } from '../channel.js'
import type { LocalAddress } from '../destination.js'
import type { Gateway } from '../gateway-protocol.js'
import type { OtherNodes } from '../other-nodes.js'
import type { Ticket } from '../tickets.js'
import type { ProxyContext, ProxyPart } from './context.js'
import { Counters } from './counters.js'
import { Dialer } from './dialer.js'
import { Drains } from './drains.js'
import { HttpRoutes } from './http/http-routes.js'
import { answerLeader } from './http/leader-requests.js'
import { type AccessRecords, RequestTrace } from './http/request-trace.js'
import { Listeners } from './listeners.js'
import { type LocalTask, LocalTasks } from './local-tasks.js'
import { LoopbackPorts } from './loopback-ports.js'
import { VirtualNetworks } from './names/virtual-networks.js'
import { Wall } from './names/wall.js'
import { OpenConnections } from './open-connections.js'
import { type Obstacle, PublishedPorts } from './published-ports.js'
import { whyNotServing } from './serving.js'
import { ignore, splice } from './splice.js'
import type { Notice, TunnelUser } from './tunnel/tunnel.js'
import { Tunnels } from './tunnel/tunnels.js'

export interface ProxyIdentity {
  readonly cluster: string
  /** The node's id and name. */
  readonly node: string
  readonly name: string
}

/** The calls that a proxy makes to its peer. */
export interface PeerCalls {
  fetchTicket(node: string, address: string): Promise<Ticket>
  warn(fields: Readonly<Record<string, unknown>>, message: string): void
  /** The app must send this task no more requests. */
  taskLeft(task: string): void
  report(metrics: ProxyMetrics): void
  storeAccessRecords(records: AccessRecords): Promise<void>
}

export type ProxyMetrics = Readonly<Record<string, number | Readonly<Record<string, number>>>>

export class NodeProxy {
  readonly #peer: Call<PeerCalls>
  readonly #context: ProxyContext
  readonly #http: HttpRoutes
  readonly #trace: RequestTrace
  readonly #tunnels: Tunnels
  readonly #published: PublishedPorts
  readonly #virtual: VirtualNetworks
  readonly #loopback: LoopbackPorts
  readonly #parts: readonly ProxyPart[]
  readonly #drains: Drains
  readonly #ticker = setInterval(() => this.#tick(), 1_000)
  #otherNodes: OtherNodes | undefined
  #reported: unknown
  #isTrusted = addressMatcher([])

  constructor({ cluster, node, name }: ProxyIdentity, peer: Call<PeerCalls>) {
    this.#peer = peer
    const [catalog, local, counters] = [new Catalog(), new LocalTasks(), new Counters()]
    const balancer = new Balancer(catalog, Math.random)
    this.#tunnels = new Tunnels({
      fetchTicket: (other, address) => peer('fetchTicket', other, address),
      userFor: (other) => this.#tunnelUser(other),
      lost: () => counters.add('lost_tunnels'),
      isSilent: (other) => balancer.silentNodes.has(other),
    })
    const warn = (message: string): void => void peer('warn', {}, message).catch(ignore)
    this.#context = {
      catalog,
      balancer,
      local,
      passages: new OpenConnections(),
      counters,
      warn,
      isTrusted: (address) => this.#isTrusted(address),
      dialer: new Dialer({ node, catalog, balancer, local, counters, tunnels: this.#tunnels }),
      listeners: new Listeners({ cluster, nodeName: name, counters, warn }),
      publishAddress: () => this.#otherNodes?.publishAddress,
    }
    this.#drains = new Drains(this.#context, (task) => this.#announce(task, 'closeStreams'))
    this.#published = new PublishedPorts(this.#context)
    this.#virtual = new VirtualNetworks(
      this.#context,
      new Wall({
        node,
        services: () => catalog.services(),
        httpPorts: () => this.#http.ports,
        peers: () => this.#otherNodes?.peers ?? [],
      }),
    )
    this.#loopback = new LoopbackPorts(this.#context, (task) => void peer('taskLeft', task).catch(ignore))
    this.#trace = new RequestTrace(this.#context, (records) => peer('storeAccessRecords', records))
    this.#http = new HttpRoutes(this.#context, this.#trace)
    this.#parts = [this.#published, this.#http, this.#virtual, this.#loopback]
  }

  updateCatalog(update: CatalogUpdate): void {
    this.#context.catalog.apply(update)
    this.#refresh()
  }

  setOtherNodes(otherNodes: OtherNodes): void {
    this.#otherNodes = otherNodes
    this.#context.balancer.silentNodes = otherNodes.silentNodes
    this.#refresh()
  }

  /** @param task Undefined once the task has ended. */
  setTask(id: string, task: LocalTask | undefined): void {
    if (task === undefined) void this.drain(id)
    else this.#context.local.set(id, task)
    if (task?.isUnhealthy === true) this.#announce(id, 'unhealthy')
    this.#refresh()
  }

  setContainer(task: string, container: NamedContainer | undefined): Promise<void> {
    return this.#virtual.setContainer(task, container)
  }

  setAddresses(addresses: readonly LocalAddress[]): Promise<void> {
    return this.#loopback.setAddresses(addresses)
  }

  openGateway(): Promise<Gateway> {
    return this.#loopback.openGateway()
  }

  /** The drain barrier. Each node confirms by closing its connections to the task; a dead node's tunnel closes by itself. */
  async drain(task: string): Promise<void> {
    const closed = this.#drains.ofTask(task)
    this.#announce(task, 'draining')
    this.#refresh()
    await closed
  }

  /** Any answer shows that the proxy is not frozen. */
  ping(): void {}

  /** Empty while clients outside the cluster can use this node. */
  whyNotServing(): readonly string[] {
    return whyNotServing(this.#context.listeners.shared(), this.#http.whyUnserved())
  }

  findObstacle(service: string): Promise<Obstacle | undefined> {
    return this.#published.findObstacle(service)
  }

  async acceptTunnel(node: string, ticket: Ticket, socket: Socket): Promise<void> {
    socket.on('error', ignore)
    // Node keeps reading from a socket that it has handed over, until the receipt arrives. One round trip later it has stopped.
    await this.#peer('report', this.#metrics())
    await this.#tunnels.accept(node, ticket, socket)
  }

  setHttpPorts(ports: HttpPorts): void {
    this.#http.ports = ports
  }

  setTrustedProxies(ranges: readonly string[]): void {
    this.#isTrusted = addressMatcher(ranges)
  }

  flushAccessRecords(): Promise<void> {
    return this.#trace.flush()
  }

  answerLeader(request: ProxyRequest): Promise<ProxyAnswer> {
    return answerLeader(this.#context, this.#http, request)
  }

  dismiss(nodes: readonly string[]): void {
    for (const node of nodes) this.#tunnels.close(node)
  }

  /** Closes the published ports. Other parts go on, because draining tasks may still call other services. */
  stopListening(): void {
    this.#context.listeners.closeShared()
    this.#drains.beginStop()
  }

  /** Closes all ports, and resolves when no connection is left that a drain waits for. */
  async finish(): Promise<void> {
    this.#context.listeners.close()
    for (const part of this.#parts) part.finish?.()
    await this.#drains.ofNode()
    await this.#trace.flush()
    await this.#tunnels.end()
  }

  /** Closes every socket at once. */
  stop(): void {
    clearInterval(this.#ticker)
    this.#context.listeners.close()
    for (const client of this.#context.listeners.clients.all()) client.destroy()
    this.#drains.stop()
    this.#tunnels.stop()
  }

  #announce(task: string, notice: Notice): void {
    this.#tunnels.announce(task, notice)
    this.#heed(task, notice)
  }

  #heed(task: string, notice: Notice): void {
    if (notice === 'closeStreams') this.#drains.closeStreamsTo(task)
    else this.#context.dialer.notice(task, notice)
  }

  #refresh(): void {
    const hasTasks = this.#context.local.all.size > 0
    this.#tunnels.keep((hasTasks && this.#otherNodes?.mustDial) || new Map())
    for (const part of this.#parts) part.refresh()
  }

  #tunnelUser(node: string): TunnelUser {
    const { catalog, local, passages, counters } = this.#context
    return {
      // A connection from an older node may carry an open request, which must keep its time.
      serve: ({ task, port, isLastResort, carries = 'http' }, stream, accept) => {
        const service = catalog.service(local.all.get(task)?.service ?? '')
        if (port.protocol === 'tcp') passages.add(stream, { socket: stream, carries, service })
        try {
          if (local.all.get(task)?.isUnhealthy === true && !isLastResort) throw new Error(`task ${task} is unhealthy`)
          const upstream = local.connect(task, port, carries)
          const abandon = (): unknown => upstream.destroy()
          stream.on('close', abandon)
          upstream.on('error', (error) => stream.destroy(error))
          upstream.on('connect', () => {
            accept()
            splice(stream.off('close', abandon), upstream)
          })
        } catch (error) {
          stream.destroy(error as Error)
        }
      },
      // A node speaks only for its own tasks. A task of a removed service has left the catalog, but may still drain.
      notice: (task, notice) => (catalog.task(task)?.node ?? node) === node && this.#heed(task, notice),
      malformed: () => counters.add('malformed_frames'),
    }
  }

  #tick(): void {
    this.#tunnels.tick()
    for (const [id, task] of this.#context.local.all) if (task.isUnhealthy === true) this.#announce(id, 'unhealthy')
    const metrics = this.#metrics()
    if (!isDeepStrictEqual(metrics, this.#reported)) this.#peer('report', metrics).catch(ignore)
    this.#reported = metrics
  }

  #metrics(): ProxyMetrics {
    return {
      ...this.#context.counters.metrics(),
      ...this.#trace.metrics(),
      skein_ingress_open_connections: this.#context.listeners.clients.size,
      skein_ingress_tunnels: this.#tunnels.size,
      skein_ingress_pid: process.pid,
    }
  }
}
