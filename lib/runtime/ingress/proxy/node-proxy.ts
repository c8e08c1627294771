/**
 * The top-level object of a node's proxy process. It wires together published ports, HTTP routes, service names and the tunnels
 * to other nodes' proxies. Its public methods are the calls that the peer makes over IPC.
 *
 * A persistent proxy keeps serving while its peer is down ("away"). To be replaced, a proxy hands its listening sockets to a
 * successor and retires: it then only finishes its open connections.
 */

import type { Socket } from 'node:net'
import { isDeepStrictEqual } from 'node:util'
import type { TrafficSample } from '../../../model/tasks/usage.js'
import { addressMatcher } from '../../../model/traffic/address-ranges.js'
import { type CatalogTask, type CatalogUpdate, isPublic } from '../../../model/traffic/catalog.js'
import type { ClosedPort } from '../../../model/traffic/closed-port.js'
import type { HttpPorts } from '../../../model/traffic/http-route.js'
import type { UntrustedProxy } from '../../../model/traffic/untrusted-proxy.js'
import type { ProxyRequest, ProxyResponse } from '../../../protocol/contract/peers/proxy.js'
import { Balancer, Catalog } from '../../discovery/index.js'
import type { NamedContainer } from '../../drivers/container-names.js'
import type { RemoteCall } from '../channel.js'
import type { LocalAddress } from '../destination.js'
import type { Gateway } from '../gateway-protocol.js'
import type { SocketHandle } from '../handles.js'
import type { OtherNodes } from '../other-nodes.js'
import type { TunnelTicket } from '../tickets.js'
import { withAwayTasks } from './away-tasks.js'
import type { ProxyContext, ProxyPart } from './context.js'
import { IngressCounters } from './counters.js'
import { Dialer } from './dialer.js'
import { ConnectionDrainer } from './drains.js'
import { HttpRoutes } from './http/http-routes.js'
import { handleLeaderRequest } from './http/leader-requests.js'
import { passwordChecks } from './http/options/password-checks.js'
import { ProxyWatch } from './http/proxy-watch.js'
import { type AccessRecords, RequestTrace } from './http/request-trace.js'
import { PortListeners } from './listeners.js'
import { type LocalTask, LocalTasks } from './local-tasks.js'
import { LoopbackPorts } from './loopback-ports.js'
import { NetworkIsolation } from './names/isolation.js'
import { VirtualNetworks } from './names/virtual-networks.js'
import { OpenConnections } from './open-connections.js'
import { closesDeadPorts } from './orphaned.js'
import { type PortBlocker, PublishedPorts } from './published-ports.js'
import { closedPortsOf, notServingReasons } from './serving.js'
import { SleepingServices } from './sleeping-services.js'
import { ListeningSockets } from './sockets.js'
import { ignoreError, spliceOnConnect } from './splice.js'
import { TrafficReports } from './traffic-reports.js'
import type { TunnelNotice, TunnelUser } from './tunnel/tunnel.js'
import { TunnelPool } from './tunnel/tunnels.js'

export interface ProxyIdentity {
  readonly cluster: string
  /** The node's id and name. */
  readonly node: string
  readonly name: string
}

/** The calls that a proxy makes to its peer. */
export interface PeerCalls {
  /** Gets a one-time ticket from another node, which authenticates a new tunnel to it. */
  fetchTicket(node: string, address: string): Promise<TunnelTicket>
  /** Passes a listening socket on to the proxy's successor. */
  inherit(key: string, handle: SocketHandle): Promise<void>
  warn(fields: Readonly<Record<string, unknown>>, message: string): void
  /** The app must send this task no more requests. */
  taskLeft(task: string): void
  /** Asks the leader to start a service that is scaled to zero, by id. */
  wake(service: string): Promise<void>
  report(metrics: ProxyMetrics): void
  /** By the id of a service or a task. */
  reportTraffic(pid: number, byId: ReadonlyMap<string, TrafficSample>): void
  storeAccessRecords(records: AccessRecords): Promise<void>
  sawUntrustedProxy(proxy: UntrustedProxy): void
}

export type ProxyMetrics = Readonly<Record<string, number | Readonly<Record<string, number>>>>

/**
 * What a restarted peer reads back from a persistent proxy. The peer relies on it until it has reconnected to the leader and
 * found its containers.
 */
export interface ProxyState {
  readonly catalog: CatalogUpdate
  readonly tasks: ReadonlyMap<string, LocalTask>
  readonly containers: ReadonlyMap<string, NamedContainer>
  readonly addresses: readonly LocalAddress[]
}

/**
 * In a cluster with at most this many other nodes, a persistent proxy opens all tunnels in advance, because without its peer it
 * can open none.
 */
const meshNodesMax = 32
/** A retired proxy can still answer datagrams for this long. It covers a forwarded DNS query. */
const repliesMs = 5_000

export class NodeProxy {
  readonly #node: string
  readonly #peer: RemoteCall<PeerCalls>
  readonly #context: ProxyContext
  readonly #http: HttpRoutes
  readonly #trace: RequestTrace
  readonly #tunnels: TunnelPool
  readonly #published: PublishedPorts
  readonly #virtual: VirtualNetworks
  readonly #loopback: LoopbackPorts
  readonly #parts: readonly ProxyPart[]
  readonly #drains: ConnectionDrainer
  readonly #traffic: TrafficReports
  /** The tasks whose peers are away, by id. */
  readonly #away = new Map<string, CatalogTask>()
  readonly #ticker = setInterval(() => this.#tick(), 1_000)
  #otherNodes: OtherNodes | undefined
  #reported: unknown
  #isTrusted = addressMatcher([])
  #isPersistent = false
  /** `retired`: another proxy listens. `closed`: the last datagrams are answered too. `finished`: the proxy is about to end. */
  #phase: 'serving' | 'retired' | 'closed' | 'finished' = 'serving'

  constructor({ cluster, node, name }: ProxyIdentity, peer: RemoteCall<PeerCalls>) {
    this.#node = node
    this.#peer = peer
    const sockets = new ListeningSockets()
    const catalog = new Catalog()
    const local = new LocalTasks()
    const counters = new IngressCounters()
    const balancer = new Balancer(catalog, Math.random)
    this.#tunnels = new TunnelPool({
      fetchTicket: (other, address) => peer('fetchTicket', other, address),
      userFor: (other) => this.#tunnelUser(other),
      lost: () => counters.add('lost_tunnels'),
      changed: () => this.#followAwayTasks(),
      isSilent: (other) => balancer.silentNodes.has(other),
    })
    const warn = (message: string): void => void peer('warn', {}, message).catch(ignoreError)
    const sleepers = new SleepingServices(catalog, (service) => peer('wake', service))
    this.#context = {
      sleepers,
      catalog,
      balancer,
      local,
      passages: new OpenConnections(),
      counters,
      sockets,
      warn,
      isTrusted: (address) => this.#isTrusted(address),
      dialer: new Dialer({ node, catalog, balancer, local, counters, sleepers, tunnels: this.#tunnels }),
      listeners: new PortListeners({ cluster, nodeName: name, counters, sockets, warn }),
      publishAddress: () => this.#otherNodes?.publishAddress,
    }
    this.#traffic = new TrafficReports(this.#context, (byId) => peer('reportTraffic', process.pid, byId))
    this.#published = new PublishedPorts(this.#context)
    this.#virtual = new VirtualNetworks(
      node,
      this.#context,
      new NetworkIsolation({
        node,
        services: () => catalog.services(),
        httpPorts: () => this.#http.ports,
        peers: () => this.#otherNodes?.peers ?? [],
      }),
    )
    this.#drains = new ConnectionDrainer(this.#context, this.#virtual, (task) => this.#announce(task, 'closeStreams'))
    this.#loopback = new LoopbackPorts(this.#context, (task) => void peer('taskLeft', task).catch(ignoreError))
    this.#trace = new RequestTrace(this.#context, (records) => peer('storeAccessRecords', records))
    const proxies = new ProxyWatch((seen) => void peer('sawUntrustedProxy', seen).catch(ignoreError))
    this.#http = new HttpRoutes(this.#context, this.#trace, proxies)
    this.#parts = [this.#published, this.#http, this.#virtual, this.#loopback]
  }

  updateCatalog(update: CatalogUpdate): void {
    for (const id of update.isComplete ? [...this.#away.keys()] : update.removed) this.#away.delete(id)
    for (const task of update.tasks) {
      if (task.isAway) this.#away.set(task.id, task)
      else this.#away.delete(task.id)
    }
    // A task whose peer is away counts as ready for as long as this proxy can reach its node.
    this.#context.catalog.apply({ ...update, tasks: withAwayTasks(update.tasks, (node) => this.#reaches(node)) })
    this.#updateUnresponsiveNodes()
    this.#refresh()
  }

  setOtherNodes(otherNodes: OtherNodes): void {
    this.#otherNodes = otherNodes
    this.#updateUnresponsiveNodes()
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

  /** Sets the loopback ports through which process tasks and the app reach services. */
  setAddresses(addresses: readonly LocalAddress[]): Promise<void> {
    return this.#loopback.setAddresses(addresses)
  }

  /** Opens the loopback port through which the app's HTTP clients connect to tasks. */
  openGateway(): Promise<Gateway> {
    return this.#loopback.openGateway()
  }

  /**
   * Tells all nodes that a local task is draining, and resolves when it may be stopped. Each node confirms by closing its
   * connections to the task; a dead node's tunnel closes by itself.
   */
  async drain(task: string): Promise<void> {
    const closed = this.#drains.ofTask(task)
    this.#announce(task, 'draining')
    this.#refresh()
    await closed
  }

  /** The peer's liveness check: any response shows that the proxy is not frozen. Returns the closed ports. */
  ping(): readonly ClosedPort[] | undefined {
    return closedPortsOf(this.#context.listeners.shared(), this.#http.ports.http, this.#http.unopened())
  }

  /** Empty while clients outside the cluster can use this node. */
  whyNotServing(): readonly string[] {
    return notServingReasons(this.#context.listeners.shared(), this.#http.unservedReason())
  }

  /** The first ingress port of the service that this node cannot open. */
  findObstacle(service: string): Promise<PortBlocker | undefined> {
    return this.#published.findObstacle(service)
  }

  async acceptTunnel(node: string, ticket: TunnelTicket, socket: Socket): Promise<void> {
    socket.on('error', ignoreError)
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

  async answerLeader(request: ProxyRequest): Promise<ProxyResponse> {
    const response = await handleLeaderRequest(this.#context, this.#http, this.#virtual, request)
    // A hold makes a service's new clients wait. Update iptables first, because connections that bypass the proxy would escape
    // it.
    if (request.type === 'hold') await this.#virtual.settle()
    return response
  }

  /** @param byTask The requests that the app has sent over connections that it had kept. */
  countRequests(byTask: ReadonlyMap<string, number>): void {
    this.#traffic.countRequests(byTask)
  }

  /** Closes the tunnels to nodes that were removed from the cluster. */
  dismiss(nodes: readonly string[]): void {
    for (const node of nodes) this.#tunnels.close(node)
  }

  /**
   * Makes the proxy persistent. From now on it loads code and opens tunnels in advance, because it may be unable to without its
   * peer.
   */
  prepareToOutlive(): void {
    this.#isPersistent = true
    this.#refresh()
  }

  state(): ProxyState {
    const { catalog, local } = this.#context
    const tasks = new Map([...local.all].map(([id, task]) => [id, { ...task, open: undefined }]))
    return { catalog: catalog.snapshot(), tasks, containers: this.#virtual.containers, addresses: this.#loopback.addresses }
  }

  /**
   * Reopens the ports that `closeDeadPorts` has closed, and resumes the firewall updates that an unfinished handover has frozen.
   */
  peerReturned(): void {
    this.#reported = undefined
    this.#context.listeners.suspend(() => false)
    if (this.#phase === 'serving') this.#virtual.thaw()
  }

  /** The containers of this node that still run. */
  countContainers(): number {
    const ofTasks = [...this.#context.local.all.values()].map(({ pid }) => pid)
    const ofNames = [...this.#virtual.containers.values()].map(({ running }) => running?.pid)
    return [...new Set([...ofTasks, ...ofNames])].filter(isRunning).length
  }

  /** Without a peer, nobody else reports the end of a task. Tasks other than containers end with the peer. */
  forgetEnded(): void {
    for (const [id, { pid }] of this.#context.local.all) if (!isRunning(pid)) this.setTask(id, undefined)
    for (const [id, { running, isStarting }] of this.#virtual.containers)
      if (!isStarting && !isRunning(running?.pid)) this.setContainer(id, undefined).catch(ignoreError) // nobody can be told
  }

  /**
   * Once the peer has been down for some time, and if clients have other nodes to try, closes the public ports behind which no
   * task is reachable. Called repeatedly, so a port opens again when a tunnel returns.
   */
  closeDeadPorts(aloneMs: number): void {
    const { catalog, balancer, local, listeners } = this.#context
    const closes = closesDeadPorts({ aloneMs, hasOtherNodes: (this.#otherNodes?.addresses.size ?? 0) + this.#tunnels.size > 0 })
    const isReached = ({ id, node }: CatalogTask): boolean =>
      balancer.isOffered(id) && (local.all.has(id) || this.#tunnels.reaches(node))
    listeners.suspend((port) => closes && port.works?.((service) => catalog.ready(service).some(isReached)) === false)
  }

  servesOtherNodes(): boolean {
    const { catalog, balancer } = this.#context
    const isServed = ({ id, node }: CatalogTask): boolean => balancer.isOffered(id) && this.#tunnels.reaches(node)
    return catalog.services().some((service) => isPublic(service) && catalog.ready(service.id).some(isServed))
  }

  /** Shares the listening sockets with a successor, and leaves the firewall to it. This proxy accepts clients until `retire`. */
  async handOver(): Promise<{ readonly tunnels: readonly string[]; readonly holds: ReadonlyMap<string, number> }> {
    await this.#virtual.freeze()
    await Promise.all([...this.#context.sockets.handles()].map(([key, handle]) => this.#peer('inherit', key, handle)))
    return { tunnels: this.#tunnels.nodes(), holds: this.#context.dialer.holds.remainingMs() }
  }

  inherit(key: string, handle: SocketHandle): void {
    this.#context.sockets.inherit(key, handle)
  }

  /** Lets the successor use this proxy's tunnel to `node`, through a local socket (a detour). */
  offerDetour(node: string, socket: Socket): void {
    this.#tunnels.offerDetour(node, socket)
  }

  /** Reaches `node` through the predecessor's tunnel, until this proxy has its own. */
  useDetour(node: string, socket: Socket): void {
    this.#tunnels.useDetour(node, socket)
  }

  /** Resolves when this proxy serves all sockets that it has inherited and wants. */
  async tookOver(): Promise<void> {
    await this.#virtual.settle()
    this.#context.sockets.dropUnclaimed()
  }

  /** Accepts no more clients, and serves the present ones for as long as they stay. */
  retire(): void {
    if (this.#phase !== 'serving') return
    this.#phase = 'retired'
    void this.#virtual.freeze()
    this.#context.listeners.freeze()
    this.#context.sockets.retire()
    for (const part of this.#parts) part.retire?.()
    this.#refresh()
    setTimeout(() => {
      if (this.#phase === 'retired') this.#phase = 'closed'
      this.#context.listeners.close()
      this.#virtual.finish()
    }, repliesMs).unref()
  }

  isRetired(): boolean {
    return this.#phase !== 'serving'
  }

  /** True once a retired proxy has no connection left. */
  isDone(): boolean {
    return this.#phase === 'closed' && this.#context.listeners.clients.size === 0 && this.#tunnels.isIdle
  }

  /** Closes the published ports. Other parts go on, because draining tasks may still call other services. */
  stopListening(): void {
    this.#context.listeners.closeShared()
    this.#drains.beginStop()
  }

  /** Closes all ports, and resolves when no connection is left that a drain waits for. */
  async finish(): Promise<void> {
    this.#phase = 'finished'
    this.#tunnels.keep(new Map())
    this.#context.listeners.close()
    for (const part of this.#parts) part.finish?.()
    await this.#drains.ofNode()
    await this.#trace.flush()
    await Promise.all([this.#tunnels.end(), this.#virtual.end()])
  }

  /** Closes every socket at once. */
  stop(): void {
    clearInterval(this.#ticker)
    this.#context.listeners.close()
    for (const client of this.#context.listeners.clients.all()) client.destroy()
    this.#drains.stop()
    this.#tunnels.stop()
  }

  #announce(task: string, notice: TunnelNotice): void {
    this.#tunnels.announce(task, notice)
    this.#applyNotice(task, notice)
  }

  #applyNotice(task: string, notice: TunnelNotice): void {
    if (notice === 'closeStreams') this.#drains.closeStreamsTo(task)
    else this.#context.dialer.notice(task, notice)
  }

  #refresh(): void {
    this.#tunnels.keep(this.#wantedTunnels())
    // If a route has basic auth, load the password hashing code now. Its files may be replaced while the proxy runs on.
    if (this.#isPersistent && this.#context.catalog.services().some(({ users }) => users !== undefined)) passwordChecks.keep()
    for (const part of this.#parts) part.refresh()
  }

  /**
   * The tunnels to keep open, by node. A retired proxy opens none: other nodes prefer their newest tunnel, so it would attract
   * new connections.
   */
  #wantedTunnels(): ReadonlyMap<string, string> {
    const { local, catalog } = this.#context
    if (this.#otherNodes === undefined || this.#phase !== 'serving') return new Map()
    const { mustDial, addresses } = this.#otherNodes
    // The nodes in `mustDial` cannot connect to this one, so they reach its tasks only through tunnels that it opens.
    if (local.all.size > 0 && mustDial.size > 0) return mustDial
    if (this.#isPersistent && addresses.size <= meshNodesMax && catalog.services().length > 0) return addresses
    return new Map(
      this.#tunnels.nodes().flatMap((node) => {
        const address = this.#tunnels.hasDetour(node) ? addresses.get(node) : undefined
        return address === undefined ? [] : [[node, address]]
      }),
    )
  }

  #reaches(node: string): boolean {
    return node === this.#node || this.#tunnels.reaches(node)
  }

  #followAwayTasks(): void {
    if (this.#away.size > 0) this.updateCatalog({ isComplete: false, services: [], tasks: [...this.#away.values()], removed: [] })
  }

  /**
   * Tells the balancer which nodes are unresponsive. The failure detector only watches peers, so a node whose proxy still serves
   * without its peer is exempt.
   */
  #updateUnresponsiveNodes(): void {
    const { silentNodes = new Set<string>() } = this.#otherNodes ?? {}
    const serving = new Set([...this.#away.values()].flatMap(({ node }) => (this.#reaches(node) ? node : [])))
    this.#context.balancer.silentNodes =
      serving.size === 0 ? silentNodes : new Set([...silentNodes].filter((node) => !serving.has(node)))
  }

  #tunnelUser(node: string): TunnelUser {
    const { catalog, local, passages, counters } = this.#context
    return {
      // An unhealthy task is connected only if the other node has no better one (`isLastResort`), or the client is a task of the
      // same service (`isSibling`).
      serve: ({ task, port, isLastResort, isSibling, carries }, stream, accept) => {
        const service = catalog.service(local.all.get(task)?.service ?? '')
        if (port.protocol === 'tcp') passages.add(stream, { socket: stream, carries, service, isTunnelled: true })
        try {
          if (local.all.get(task)?.isUnhealthy === true && !isLastResort && !isSibling)
            throw new Error(`task ${task} is unhealthy`)
          spliceOnConnect(stream, local.connect(task, port, carries, isSibling), accept)
        } catch (error) {
          stream.destroy(error as Error)
        }
      },
      // A node's notices count only for its own tasks. Unknown tasks are accepted, because a task of a removed service has left
      // the catalog but may still drain.
      notice: (task, notice) => (catalog.task(task)?.node ?? node) === node && this.#applyNotice(task, notice),
      malformed: () => counters.add('malformed_frames'),
    }
  }

  #tick(): void {
    this.#tunnels.tick()
    this.#traffic.tick()
    for (const [id, task] of this.#context.local.all) if (task.isUnhealthy === true) this.#announce(id, 'unhealthy')
    const metrics = this.#metrics()
    if (!isDeepStrictEqual(metrics, this.#reported)) this.#peer('report', metrics).catch(ignoreError)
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

function isRunning(pid: number | undefined): boolean {
  try {
    return pid !== undefined && pid > 0 && process.kill(pid, 0)
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM' // the process belongs to another user
  }
}
