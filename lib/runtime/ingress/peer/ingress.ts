/**
 * Tells the node's proxy, the separate process that forwards connections to tasks, what to serve. It runs in every peer, and
 * holds the state that a new proxy needs: the catalog (the leader's list of services and their tasks) and this node's own tasks.
 * It decides when a proxy is needed, and `./proxy-supervisor` keeps one running.
 */

import { SkeinError } from '../../../base/errors.js'
import type { Logger } from '../../../base/logger.js'
import { pause } from '../../../base/pause.js'
import type { Random } from '../../../base/random.js'
import { isContainer } from '../../../model/nodes/driver-abilities.js'
import type { LogOptions, UnitLogLine } from '../../../model/tasks/task-io.js'
import { type CatalogService, type CatalogUpdate, isPublic } from '../../../model/traffic/catalog.js'
import type { ClosedPort } from '../../../model/traffic/closed-port.js'
import type { HttpPorts } from '../../../model/traffic/http-route.js'
import { defaultDrainMs, envPortOf, hasOwnAddress, isReachable, type TaskPort } from '../../../model/traffic/port.js'
import type { LinkPool } from '../../../overlay/transport/index.js'
import type { ProxyRequest, ProxyResponse } from '../../../protocol/contract/peers/proxy.js'
import type { AssignedTask } from '../../../protocol/contract/peers/session.js'
import type { TaskTraffic } from '../../agent/index.js'
import { Catalog } from '../../discovery/catalog.js'
import type { Unit } from '../../drivers/driver.js'
import type { RemoteCall } from '../channel.js'
import { type NodeMember, type OtherNodes, otherNodesOf, type Undiallable } from '../other-nodes.js'
import type { LocalTask } from '../proxy/local-tasks.js'
import type { NodeProxy, ProxyMetrics, ProxyState } from '../proxy/node-proxy.js'
import { SocketDir } from '../socket-dir.js'
import { type TunnelTicket, TunnelTickets } from '../tickets.js'
import { AccessLogs } from './access-logs.js'
import { NodeNames, type NodeNamesDeps } from './node-names.js'
import { callTimeoutMs, ProxySupervisor, type StateCalls, type SupervisorDeps, servingMs } from './proxy-supervisor.js'
import { ProxyTraffic } from './proxy-traffic.js'
import { portInUse, TaskPorts } from './task-ports.js'
import { UntrustedProxies } from './untrusted-proxies.js'

export interface IngressDeps extends SupervisorDeps, Pick<NodeNamesDeps, 'listed'> {
  /** The host:port that this peer advertises. */
  address(): string
  /** Asks the leader to start a service that is scaled to zero, by id. */
  wake(service: string): Promise<void>
  /** Where the access logs are kept. Undefined: in memory. */
  readonly accessLogDir?: string | undefined
  readonly options: {
    readonly publishAddress: string | undefined
    readonly httpPorts: HttpPorts
    readonly trustedProxies: readonly string[]
    readonly trustedNetwork: boolean
    readonly keepTasks: boolean
    readonly logger: Logger
  }
  readonly pool: LinkPool
  readonly membership: { members(): readonly NodeMember[]; observe(changed: () => void): () => void }
  readonly random: Random
}

/** Changes of membership within this time reach the proxy together. */
const membersMs = 20

export class Ingress implements TaskTraffic {
  readonly catalog = new Catalog()
  /** The containers to which the proxy serves DNS, and the loopback ports through which processes and the app reach services. */
  readonly names: NodeNames
  readonly traffic: ProxyTraffic = new ProxyTraffic((pid) =>
    [...this.#proxies.all].some((proxy) => (proxy.pid ?? process.pid) === pid),
  )
  readonly #deps: IngressDeps
  readonly #ports: TaskPorts
  readonly #proxies: ProxySupervisor
  /** Issues and fetches the one-time tickets that authenticate tunnels, the connections between two nodes' proxies. */
  readonly #tickets: TunnelTickets
  readonly #accessLogs: AccessLogs
  readonly #tasks = new Map<string, LocalTask>()
  /** The latest ACME challenge of each host, for a proxy that starts before the authority has fetched it. */
  readonly #challenges = new Map<string, ProxyRequest>()
  readonly untrustedProxies = new UntrustedProxies()
  /** Cached until the membership changes. */
  #silentNodes: ReadonlySet<string> | undefined
  /** The longest drain time of any service so far. It bounds the waits for a whole proxy. */
  #longestDrainMs = defaultDrainMs
  #undiallable: Undiallable | undefined
  #areMembersDue = false
  #unobserve: (() => void) | undefined

  constructor(deps: IngressDeps) {
    this.#deps = deps
    this.#accessLogs = new AccessLogs(deps.accessLogDir)
    this.#proxies = new ProxySupervisor(deps, {
      peerCalls: this.#peerCalls(),
      sendState: () => this.#sendState(),
      adoptState: (state) => this.#adoptState(state),
      longestDrainMs: () => this.#longestDrainMs,
    })
    this.#ports = new TaskPorts(deps.identity.name, deps.random, deps.clock)
    this.names = new NodeNames({
      ...deps,
      catalog: this.catalog,
      ports: this.#ports,
      call: this.call,
      atMost: (timeoutMs, response, signal) => this.#proxies.withTimeout(timeoutMs, response, signal),
      silentNodes: () => (this.#silentNodes ??= this.#otherNodes().silentNodes),
    })
    this.#tickets = new TunnelTickets({
      pool: deps.pool,
      clock: deps.clock,
      trustedNetwork: deps.options.trustedNetwork,
      admit: (node, ticket, socket) => void this.call('acceptTunnel', node, ticket, socket).catch(() => socket.destroy()),
    })
  }

  /** At least the default drain time. */
  get longestDrainMs(): number {
    return this.#longestDrainMs
  }

  /** Takes charge of the proxies that an earlier peer has left. Call nothing else meanwhile. */
  async start(): Promise<void> {
    await this.#proxies.adoptEarlier()
    this.#unobserve = this.#deps.membership.observe(() => void this.#sendMembersSoon())
    this.#sendMembers()
  }

  /** Called with the tasks that survived the peer's restart. Forgets all other tasks that an adopted proxy knew of. */
  recovered(tasks: ReadonlySet<string>): void {
    for (const id of this.#tasks.keys()) if (!tasks.has(id)) this.close(id)
    this.names.recovered()
  }

  /** Calls the proxy, and starts it if none runs. @throws {SkeinError} ERR_SKEIN_STOPPED; an Error if the call fails */
  readonly call: RemoteCall<NodeProxy> = async (method, ...args) => {
    this.#proxies.start()
    if (this.#proxies.current === undefined) throw new SkeinError('ERR_SKEIN_STOPPED', 'the peer stops', { what: 'proxy' })
    return await this.#proxies.current.call(method, ...args)
  }

  updateCatalog(update: CatalogUpdate): void {
    this.catalog.apply(update)
    this.#proxies.send('updateCatalog', update)
    if (update.isComplete || update.removed.length > 0)
      void this.#accessLogs.keepOnly((id) => this.catalog.service(id) !== undefined)
    if (update.services.length > 0) this.#followDrainTimes(update.services)
    // A public service has an HTTP route or an ingress port, for which every node must listen.
    if (update.services.some(isPublic)) this.#proxies.start()
    else this.#retireIfUnused()
  }

  /** Chooses the ports that a task will listen on, and checks that its service's published ports can be opened. */
  async reserve(task: AssignedTask, signal: AbortSignal): Promise<readonly number[]> {
    const numbers = await this.#ports.choose(task)
    const local = localTaskOf({ ...task, ownPorts: numbers }, {})
    if (this.#proxies.current === undefined && local.ports.every(({ isProxied }) => !isProxied)) return numbers
    const blocker = await this.#proxies.withTimeout(callTimeoutMs, this.call('findObstacle', task.service), signal)
    // A port that moves from host mode to ingress stays with the old task until that task has ended.
    if (blocker !== undefined && !this.#ports.isClaimed(blocker.port)) throw portInUse(blocker.why, blocker.port)
    return numbers
  }

  /** Registers a started task with the proxy. */
  open(task: AssignedTask, unit: Unit): void {
    this.names.hold(task)
    if (isContainer(task.spec) && this.#deps.dir !== undefined) SocketDir.prepare(this.#deps.dir)
    if (!isReachable(task.spec) && envPortOf(task.spec) === undefined) return
    this.#ports.claim(task)
    const local = { ...localTaskOf(task, unit), drainMs: this.catalog.service(task.service)?.drainMs }
    this.#tasks.set(task.id, local)
    this.#proxies.send('setTask', task.id, local)
    if (this.#needsProxyFor(local)) this.#proxies.start()
  }

  setHealth(id: string, health: 'healthy' | 'unhealthy' | 'unready'): void {
    const was = this.#tasks.get(id)
    if (was === undefined) return
    const local = { ...was, isUnhealthy: health !== 'healthy', isUnready: health === 'unready' }
    this.#tasks.set(id, local)
    this.#proxies.send('setTask', id, local)
  }

  /** Stops sending new connections to a task, and waits for its open ones, at most for its drain time. */
  drain(task: string, signal: AbortSignal): Promise<void> | undefined {
    const { drainMs = defaultDrainMs } = this.#tasks.get(task) ?? {}
    if (!this.#tasks.delete(task) || this.#proxies.all.size === 0) return undefined
    const drains = Promise.allSettled([...this.#proxies.all].map((proxy) => proxy.call('drain', task)))
    return this.#proxies.withTimeout(drainMs, drains, signal).then(() => undefined)
  }

  close(task: string): void {
    this.#ports.release(task)
    this.names.release(task)
    if (this.#tasks.delete(task)) this.#proxies.send('setTask', task, undefined)
    this.#retireIfUnused()
  }

  /**
   * Sets whether other nodes are unable to connect to this one. While they are, this node's proxy opens the tunnels to them
   * instead. Undefined ends that.
   */
  openTunnels(undiallable: Undiallable | undefined): void {
    if (undiallable === this.#undiallable) return
    this.#undiallable = undiallable
    if (undiallable !== undefined && this.#tasks.size > 0) this.#proxies.start()
    void this.#sendMembersSoon()
  }

  /** Lets another node open a tunnel to this node. @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
  issueTicket(node: string, request: unknown): TunnelTicket {
    return this.#tickets.issue(node, request)
  }

  /** Handles `agent.proxy`, which only managers may call. */
  async handleLeaderRequest(request: ProxyRequest): Promise<ProxyResponse> {
    // `idle` asks how long services have been unused, for scaling to zero. A retired proxy may hold connections too, and a node
    // without a proxy needs none for this response.
    if (request.type === 'idle')
      return leastIdle(request, await Promise.all([...this.#proxies.all].map((proxy) => proxy.call('answerLeader', request))))
    if (this.catalog.services().length === 0) return { problem: 'no service has a route or a port' }
    if (request.type === 'challenge') this.#challenges.set(request.host, request)
    // A hold makes a service's new requests wait. Retired proxies still have clients, so they get it too.
    if (request.type === 'hold')
      for (const proxy of this.#proxies.all)
        if (proxy !== this.#proxies.current) void this.#proxies.withTimeout(callTimeoutMs, proxy.call('answerLeader', request))
    return await this.call('answerLeader', request)
  }

  /** Reads this node's access log for a service. */
  async *accessLog(service: string, options: LogOptions): AsyncGenerator<UnitLogLine> {
    if (this.#proxies.current !== undefined)
      await this.#proxies.withTimeout(servingMs, this.#proxies.current.call('flushAccessRecords'))
    if (this.catalog.service(service) !== undefined) yield* this.#accessLogs.read(service, options)
  }

  /** Ends the tunnels of nodes that were removed from the cluster. */
  remove(nodes: readonly string[]): void {
    for (const node of nodes) this.#tickets.revoke(node)
    this.#proxies.send('dismiss', nodes)
  }

  /** The metrics that the proxy last reported, at most a second ago. */
  metrics(): ProxyMetrics {
    return this.#proxies.metrics
  }

  /** The ports that the proxy last reported as closed. Undefined if that is not known. */
  closedPorts(): readonly ClosedPort[] | undefined {
    return this.#proxies.current === undefined && !this.catalog.services().some(isPublic) ? [] : this.#proxies.closedPorts
  }

  /** Why this node cannot forward clients to the services that it knows. Empty if it can. */
  async notServingReasons(): Promise<readonly string[]> {
    if (!this.catalog.services().some(isPublic) && this.#proxies.current === undefined) return []
    if (this.#proxies.current === undefined) return ['the proxy is being started again']
    return (
      (await this.#proxies.withTimeout(servingMs, this.#proxies.current.call('whyNotServing'))) ?? ['the proxy does not respond']
    )
  }

  /** Lets the proxy outlive a peer without `keepTasks` that must leave its containers. Call this before `announceStop`. */
  keepProxy(): Promise<void> {
    return this.#proxies.keep()
  }

  /**
   * Begins the shutdown, and closes the published ports unless the proxy will outlive the peer. From now on, all waits for open
   * connections together take at most `timeoutMs`.
   */
  announceStop(timeoutMs: number): void {
    this.#proxies.announceStop(timeoutMs)
  }

  /**
   * Lets the connections through this node finish, then stops the proxy. A proxy that is to outlive the peer is left running
   * instead.
   */
  async stop(): Promise<void> {
    this.#proxies.isStopping = true
    this.#unobserve?.()
    this.names.clients.pool.stop()
    await this.#proxies.stop()
    await this.#accessLogs.close()
    this.#proxies.endWaits()
  }

  #adoptState(state: ProxyState): void {
    this.catalog.apply(state.catalog)
    for (const [id, task] of state.tasks) this.#tasks.set(id, task)
    this.#followDrainTimes(state.catalog.services)
    this.names.adopt(state)
  }

  #followDrainTimes(services: readonly CatalogService[]): void {
    for (const { drainMs = 0 } of services) this.#longestDrainMs = Math.max(this.#longestDrainMs, drainMs)
    for (const [id, was] of this.#tasks) {
      const { drainMs } = this.catalog.service(was.service) ?? was
      if (drainMs === was.drainMs) continue
      this.#tasks.set(id, { ...was, drainMs })
      this.#proxies.send('setTask', id, { ...was, drainMs })
    }
  }

  /**
   * A task needs the proxy if other nodes cannot connect to this one, so that it must open the tunnels itself, or if the proxy
   * listens on a host-mode port for the task. An empty address means that the peer only dials out.
   */
  #needsProxyFor({ ports }: LocalTask): boolean {
    return this.#deps.address() === '' || this.#undiallable !== undefined || ports.some(({ isProxied }) => isProxied)
  }

  #sendState(): void {
    this.#proxies.send('setHttpPorts', this.#deps.options.httpPorts)
    this.#proxies.send('setTrustedProxies', this.#deps.options.trustedProxies)
    this.#sendMembers()
    for (const [id, task] of this.#tasks) this.#proxies.send('setTask', id, task)
    for (const challenge of this.#challenges.values()) this.#proxies.send('answerLeader', challenge)
    this.#proxies.send('updateCatalog', this.catalog.snapshot())
    this.names.resend()
  }

  #peerCalls(): StateCalls {
    return {
      fetchTicket: (node, address) => this.#tickets.fetch(node, address),
      warn: (fields, message) => this.#deps.options.logger.warn(fields, message),
      taskLeft: (task) => this.names.taskLeft(task),
      wake: (service) => this.#deps.wake(service),
      storeAccessRecords: (records) => this.#accessLogs.append(records),
      reportTraffic: (pid, byId) => this.traffic.take(pid, byId, this.#deps.clock.now()),
      sawUntrustedProxy: (proxy) => this.untrustedProxies.take(proxy, this.#deps.clock.now()),
    }
  }

  #retireIfUnused(): void {
    if (this.names.needsProxy) return
    if (this.#tasks.size === 0 && this.catalog.services().length === 0) this.#proxies.endCurrent()
  }

  async #sendMembersSoon(): Promise<void> {
    this.#silentNodes = undefined
    if (this.#proxies.current === undefined || this.#areMembersDue) return
    this.#areMembersDue = true
    await pause(this.#deps.clock, membersMs, this.#proxies.overdue)
    this.#areMembersDue = false
    this.#sendMembers()
  }

  #sendMembers(): void {
    this.#proxies.send('setOtherNodes', this.#otherNodes())
  }

  #otherNodes(): OtherNodes {
    const { identity, address, membership, options } = this.#deps
    const self = { id: identity.node, address: address(), undiallable: this.#undiallable }
    return otherNodesOf(self, membership.members(), options.publishAddress)
  }
}

function leastIdle({ services }: { readonly services: readonly string[] }, responses: readonly ProxyResponse[]): ProxyResponse {
  return {
    idleMs: services.map((_, at) =>
      Math.min(Number.MAX_SAFE_INTEGER, ...responses.map((response) => response?.idleMs?.[at] ?? 0)),
    ),
  }
}

/**
 * Describes a task to the proxy. `unit` is the driver's handle on it. `pid` is set only for a container that may outlive the
 * peer, which a self-fencing one must not.
 */
function localTaskOf(
  { service, spec, ownPorts = [] }: AssignedTask,
  unit: Pick<Unit, 'host' | 'forwardedPorts' | 'pid'>,
): LocalTask {
  const isIsolated = hasOwnAddress(spec)
  const target = envPortOf(spec)
  const declared: readonly TaskPort[] = target === undefined ? (spec.ports ?? []) : [{ protocol: 'tcp', target }]
  const ports = declared.map((port, index) => {
    const own = ownPorts[index] ?? port.target ?? 0
    const forwarded = unit.forwardedPorts?.[`${own}/${port.protocol}`]
    const at = { host: forwarded === undefined ? (unit.host ?? '127.0.0.1') : '127.0.0.1', port: forwarded ?? own }
    return { ...port, at, isProxied: !isIsolated && port.published !== undefined && port.published !== own }
  })
  // A container without an address must not be looked for on the node's own ports.
  const hasAddress = !isIsolated || unit.host !== undefined || unit.forwardedPorts !== undefined
  return {
    service,
    ports: hasAddress ? ports : [],
    pid: isContainer(spec) && spec.selfFenceAfterMs === undefined ? unit.pid : undefined,
    ownHost: isIsolated && unit.forwardedPorts === undefined ? unit.host : undefined,
  }
}
