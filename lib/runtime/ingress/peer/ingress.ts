/**
 * Supervises the node's proxy, the separate process that forwards connections to tasks. It runs in every peer, starts the proxy
 * when one is needed, and restarts it after a crash. It holds the state that a new proxy needs: the catalog (the leader's list of
 * services and their tasks) and this node's own tasks.
 *
 * With `keepTasks` the proxy outlives the peer, and the next peer adopts it, or replaces it if its build differs or its
 * libraries were updated. A replaced proxy is retired: it only finishes its open connections.
 */

import { anySignal } from '../../../base/async/any-signal.js'
import type { Clock } from '../../../base/clock.js'
import { messageOf, SkeinError } from '../../../base/errors.js'
import type { Logger } from '../../../base/logger.js'
import { pause } from '../../../base/pause.js'
import type { Random } from '../../../base/random.js'
import { isContainer } from '../../../model/nodes/driver-abilities.js'
import type { LogOptions, UnitLogLine } from '../../../model/tasks/task-io.js'
import { type CatalogService, type CatalogUpdate, isPublic } from '../../../model/traffic/catalog.js'
import { type ClosedPort, everyPort } from '../../../model/traffic/closed-port.js'
import type { HttpPorts } from '../../../model/traffic/http-route.js'
import { defaultDrainMs, hasOwnAddress, isReachable } from '../../../model/traffic/port.js'
import type { LinkPool } from '../../../overlay/transport/index.js'
import type { ProxyRequest, ProxyResponse } from '../../../protocol/contract/peers/proxy.js'
import type { AssignedTask } from '../../../protocol/contract/peers/session.js'
import type { TaskTraffic } from '../../agent/index.js'
import { Catalog } from '../../discovery/catalog.js'
import type { Unit } from '../../drivers/driver.js'
import type { RemoteCall } from '../channel.js'
import { type FoundProxy, findProxies } from '../find-proxies.js'
import { type NodeMember, type OtherNodes, otherNodesOf, type Undiallable } from '../other-nodes.js'
import type { LocalTask } from '../proxy/local-tasks.js'
import type { NodeProxy, PeerCalls, ProxyIdentity, ProxyMetrics } from '../proxy/node-proxy.js'
import { SocketDir } from '../socket-dir.js'
import { buildOf, hasDeletedLibraries, type StartedProxy, startProxy } from '../start-proxy.js'
import { type TunnelTicket, TunnelTickets } from '../tickets.js'
import { AccessLogs } from './access-logs.js'
import { NodeNames, type NodeNamesDeps } from './node-names.js'
import { ProxyTraffic } from './proxy-traffic.js'
import { takeOver } from './take-over.js'
import { portInUse, TaskPorts } from './task-ports.js'
import { UntrustedProxies } from './untrusted-proxies.js'
import { watchProxy } from './watchdog.js'

export interface IngressDeps extends Pick<NodeNamesDeps, 'listed'> {
  readonly identity: ProxyIdentity
  /** The peer's directory. */
  readonly dir: string | undefined
  /** Whether the peer's current shutdown leaves the containers running. */
  keepsContainers(): boolean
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
  readonly clock: Clock
  readonly random: Random
}

/** The timeout for most calls to the proxy. If the check of a task's published ports takes longer, the task starts without it. */
const callTimeoutMs = 10_000
/** The pause before a crashed proxy is started again. It keeps a proxy that cannot start from using a whole core. */
const restartMs = 500
/** A proxy that takes longer to respond counts as not serving. Balancers commonly give a check 2 s or more. */
const servingMs = 1_500
/** Changes of membership within this time reach the proxy together. */
const membersMs = 20
/** Covers the start of a proxy and a wait for the lock of iptables. After this time the old proxy gives up its ports anyway. */
const takeOverMs = 40_000

export class Ingress implements TaskTraffic {
  readonly catalog = new Catalog()
  /** The containers to which the proxy serves DNS, and the loopback ports through which processes and the app reach services. */
  readonly names: NodeNames
  readonly traffic = new ProxyTraffic((pid) => [...this.#started].some((proxy) => (proxy.pid ?? process.pid) === pid))
  readonly #deps: IngressDeps
  readonly #ports: TaskPorts
  /** Issues and fetches the one-time tickets that authenticate tunnels, the connections between two nodes' proxies. */
  readonly #tickets: TunnelTickets
  readonly #accessLogs: AccessLogs
  readonly #tasks = new Map<string, LocalTask>()
  /** The latest ACME challenge of each host, for a proxy that starts before the authority has fetched it. */
  readonly #challenges = new Map<string, ProxyRequest>()
  /** Aborts when a stopping peer may not wait for connections any longer. */
  readonly #overdue = new AbortController()
  readonly untrustedProxies = new UntrustedProxies()
  /** Includes proxies that are no longer needed and only finish their connections. */
  readonly #started = new Set<StartedProxy>()
  #proxy: StartedProxy | undefined
  /** Set if this peer's proxies outlive it. The next peer keeps a proxy only if `build` equals its own. */
  #persistence: { readonly dir: string; readonly build: string } | undefined
  #metrics: ProxyMetrics = {}
  #closedPorts: readonly ClosedPort[] | undefined
  /** Cached until the membership changes. */
  #silentNodes: ReadonlySet<string> | undefined
  /** The longest drain time of any service so far. It bounds the waits for a whole proxy. */
  #longestDrainMs = defaultDrainMs
  #undiallable: Undiallable | undefined
  #isStopping = false
  #areMembersDue = false
  #unobserve: (() => void) | undefined

  constructor(deps: IngressDeps) {
    this.#deps = deps
    this.#accessLogs = new AccessLogs(deps.accessLogDir)
    this.#ports = new TaskPorts(deps.identity.name, deps.random, deps.clock)
    this.names = new NodeNames({
      ...deps,
      catalog: this.catalog,
      ports: this.#ports,
      call: this.call,
      atMost: (timeoutMs, response, signal) => this.#withTimeout(timeoutMs, response, signal),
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
    const { dir, identity, membership, options } = this.#deps
    const build = options.keepTasks ? buildOf(identity) : undefined
    if (dir !== undefined && build !== undefined) this.#persistence = { dir, build }
    const sockets = dir === undefined ? undefined : SocketDir.open(dir)
    try {
      if (sockets !== undefined) await this.#adopt(sockets)
    } finally {
      sockets?.close()
    }
    this.#unobserve = membership.observe(() => void this.#sendMembersSoon())
    this.#sendMembers()
  }

  /** Called with the tasks that survived the peer's restart. Forgets all other tasks that an adopted proxy knew of. */
  recovered(tasks: ReadonlySet<string>): void {
    for (const id of this.#tasks.keys()) if (!tasks.has(id)) this.close(id)
    this.names.recovered()
  }

  /** Calls the proxy, and starts it if none runs. @throws {SkeinError} ERR_SKEIN_STOPPED; an Error if the call fails */
  readonly call: RemoteCall<NodeProxy> = async (method, ...args) => {
    this.#startProxy()
    if (this.#proxy === undefined) throw new SkeinError('ERR_SKEIN_STOPPED', 'the peer stops', { what: 'proxy' })
    return await this.#proxy.call(method, ...args)
  }

  /** Updates all proxies that run. Errors are only logged, because a new proxy receives the whole state. */
  readonly #sendToProxies = <Name extends keyof NodeProxy>(method: Name, ...args: Parameters<NodeProxy[Name]>): void => {
    for (const proxy of this.#started)
      proxy.call(method, ...(args as never)).catch((error: unknown) => {
        this.#deps.options.logger.debug({ method, error: messageOf(error) }, 'could not update the proxy')
      })
  }

  updateCatalog(update: CatalogUpdate): void {
    this.catalog.apply(update)
    this.#sendToProxies('updateCatalog', update)
    if (update.isComplete || update.removed.length > 0)
      void this.#accessLogs.keepOnly((id) => this.catalog.service(id) !== undefined)
    if (update.services.length > 0) this.#followDrainTimes(update.services)
    // A public service has an HTTP route or an ingress port, for which every node must listen.
    if (update.services.some(isPublic)) this.#startProxy()
    else this.#retireIfUnused()
  }

  /** Chooses the ports that a task will listen on, and checks that its service's published ports can be opened. */
  async reserve(task: AssignedTask, signal: AbortSignal): Promise<readonly number[]> {
    const numbers = await this.#ports.choose(task)
    const local = localTaskOf({ ...task, ownPorts: numbers }, {})
    if (this.#proxy === undefined && local.ports.every(({ isProxied }) => !isProxied)) return numbers
    const blocker = await this.#withTimeout(callTimeoutMs, this.call('findObstacle', task.service), signal)
    // A port that moves from host mode to ingress stays with the old task until that task has ended.
    if (blocker !== undefined && !this.#ports.isClaimed(blocker.port)) throw portInUse(blocker.why, blocker.port)
    return numbers
  }

  /** Registers a started task with the proxy. */
  open(task: AssignedTask, unit: Unit): void {
    this.names.hold(task)
    if (isContainer(task.spec) && this.#deps.dir !== undefined) SocketDir.prepare(this.#deps.dir)
    if (!isReachable(task.spec)) return
    this.#ports.claim(task)
    const local = { ...localTaskOf(task, unit), drainMs: this.catalog.service(task.service)?.drainMs }
    this.#tasks.set(task.id, local)
    this.#sendToProxies('setTask', task.id, local)
    if (this.#needsProxyFor(local)) this.#startProxy()
  }

  setHealth(id: string, health: 'healthy' | 'unhealthy' | 'unready'): void {
    const was = this.#tasks.get(id)
    if (was === undefined) return
    const local = { ...was, isUnhealthy: health !== 'healthy', isUnready: health === 'unready' }
    this.#tasks.set(id, local)
    this.#sendToProxies('setTask', id, local)
  }

  /** Stops sending new connections to a task, and waits for its open ones, at most for its drain time. */
  drain(task: string, signal: AbortSignal): Promise<void> | undefined {
    const { drainMs = defaultDrainMs } = this.#tasks.get(task) ?? {}
    if (!this.#tasks.delete(task) || this.#started.size === 0) return undefined
    const drains = Promise.allSettled([...this.#started].map((proxy) => proxy.call('drain', task)))
    return this.#withTimeout(drainMs, drains, signal).then(() => undefined)
  }

  close(task: string): void {
    this.#ports.release(task)
    this.names.release(task)
    if (this.#tasks.delete(task)) this.#sendToProxies('setTask', task, undefined)
    this.#retireIfUnused()
  }

  /**
   * Sets whether other nodes are unable to connect to this one. While they are, this node's proxy opens the tunnels to them
   * instead. Undefined ends that.
   */
  openTunnels(undiallable: Undiallable | undefined): void {
    if (undiallable === this.#undiallable) return
    this.#undiallable = undiallable
    if (undiallable !== undefined && this.#tasks.size > 0) this.#startProxy()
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
      return leastIdle(request, await Promise.all([...this.#started].map((proxy) => proxy.call('answerLeader', request))))
    if (this.catalog.services().length === 0) return { problem: 'no service has a route or a port' }
    if (request.type === 'challenge') this.#challenges.set(request.host, request)
    // A hold makes a service's new requests wait. Retired proxies still have clients, so they get it too.
    if (request.type === 'hold')
      for (const proxy of this.#started)
        if (proxy !== this.#proxy) void this.#withTimeout(callTimeoutMs, proxy.call('answerLeader', request))
    return await this.call('answerLeader', request)
  }

  /** Reads this node's access log for a service. */
  async *accessLog(service: string, options: LogOptions): AsyncGenerator<UnitLogLine> {
    if (this.#proxy !== undefined) await this.#withTimeout(servingMs, this.#proxy.call('flushAccessRecords'))
    if (this.catalog.service(service) !== undefined) yield* this.#accessLogs.read(service, options)
  }

  /** Ends the tunnels of nodes that were removed from the cluster. */
  remove(nodes: readonly string[]): void {
    for (const node of nodes) this.#tickets.revoke(node)
    this.#sendToProxies('dismiss', nodes)
  }

  /** The metrics that the proxy last reported, at most a second ago. */
  metrics(): ProxyMetrics {
    return this.#metrics
  }

  /** The ports that the proxy last reported as closed. Undefined if that is not known. */
  closedPorts(): readonly ClosedPort[] | undefined {
    return this.#proxy === undefined && !this.catalog.services().some(isPublic) ? [] : this.#closedPorts
  }

  /** Why this node cannot forward clients to the services that it knows. Empty if it can. */
  async notServingReasons(): Promise<readonly string[]> {
    if (!this.catalog.services().some(isPublic) && this.#proxy === undefined) return []
    if (this.#proxy === undefined) return ['the proxy is being started again']
    return (await this.#withTimeout(servingMs, this.#proxy.call('whyNotServing'))) ?? ['the proxy does not respond']
  }

  /** Lets the proxy outlive a peer without `keepTasks` that must leave its containers. Call this before `announceStop`. */
  async keepProxy(): Promise<void> {
    const [{ dir, identity }, proxy] = [this.#deps, this.#proxy]
    if (this.#persistence !== undefined || dir === undefined || proxy === undefined) return
    const build = buildOf(identity)
    if (build === undefined || !(await this.#withTimeout(callTimeoutMs, proxy.call('countContainers')))) return
    this.#persistence = { dir, build }
    await this.#makePersistent(proxy)
  }

  /**
   * Begins the shutdown, and closes the published ports unless the proxy will outlive the peer. From now on, all waits for open
   * connections together take at most `timeoutMs`.
   */
  announceStop(timeoutMs: number): void {
    this.#isStopping = true
    if (this.#started.size === 0) return
    if (!this.#isKeeping) this.#sendToProxies('stopListening')
    void pause(this.#deps.clock, Math.min(timeoutMs, this.#longestDrainMs), this.#overdue.signal).then(() =>
      this.#overdue.abort(),
    )
  }

  /**
   * Lets the connections through this node finish, then stops the proxy. A proxy that is to outlive the peer is left running
   * instead.
   */
  async stop(): Promise<void> {
    this.#isStopping = true
    this.#unobserve?.()
    this.names.clients.pool.stop()
    const proxy = this.#proxy
    this.#proxy = undefined
    // A proxy that does not respond in time decides by itself, once the peer has left.
    const stays =
      this.#isKeeping && (proxy === undefined || (await this.#withTimeout(callTimeoutMs, proxy.call('wouldStay'))) !== false)
    if (stays) for (const each of this.#started) each.leave()
    else await Promise.all([...this.#started].map((each) => this.#end(each)))
    await Promise.all([...this.#started].map(({ ended }) => ended))
    await this.#accessLogs.close()
    this.#overdue.abort()
  }

  get #isKeeping(): boolean {
    return this.#persistence !== undefined && this.#deps.keepsContainers()
  }

  async #adopt(sockets: SocketDir): Promise<void> {
    const { identity } = this.#deps
    let current: FoundProxy | undefined
    for (const proxy of await findProxies(sockets, (pid) => this.#peerCalls(() => pid === this.#proxy?.pid))) {
      const { cluster, node, isRetired } = proxy.greeting
      const isOurs = cluster === identity.cluster && node === identity.node
      const state = isOurs
        ? await this.#withTimeout(
            callTimeoutMs,
            proxy.call('attach').then(() => proxy.call('state')),
          )
        : undefined
      if (state === undefined) {
        // The proxy belongs to another node, or is already exiting. Its ports close at once, and its connections need no peer.
        await this.#withTimeout(
          servingMs,
          proxy.call('end').then(() => proxy.ended),
        )
        proxy.leave()
        continue
      }
      this.#watch(proxy)
      if (isRetired || current !== undefined) {
        await this.#withTimeout(callTimeoutMs, proxy.call('retire'))
        continue
      }
      current = proxy
      this.catalog.apply(state.catalog)
      for (const [id, task] of state.tasks) this.#tasks.set(id, task)
      this.#followDrainTimes(state.catalog.services)
      this.names.adopt(state)
    }
    if (current === undefined) return
    const isOutdated = current.greeting.build !== this.#persistence?.build || hasDeletedLibraries(current.pid)
    if (isOutdated && (await this.#replace(current, sockets))) return
    this.#proxy = current
    this.#sendState()
  }

  /** Resolves with false if the new proxy cannot start. The old one then stays in charge. */
  async #replace(old: StartedProxy, sockets: SocketDir): Promise<boolean> {
    const { logger } = this.#deps.options
    const next = this.#spawn()
    // The call only tests that the new proxy responds.
    if ((await this.#withTimeout(takeOverMs, next.call('isRetired'))) === undefined) {
      logger.warn({}, 'the proxy of this build does not start, so the earlier proxy keeps running')
      next.kill()
      return false
    }
    this.#proxy = next
    const outcome = takeOver(old, next, sockets, () => this.#sendState()).then(() => null, messageOf)
    const failure = await this.#withTimeout(takeOverMs, outcome)
    if (failure !== null) {
      logger.warn({ why: failure ?? 'no response' }, 'the new proxy could not take over the listeners, and opens them anew')
      this.#sendState()
      void this.#withTimeout(takeOverMs, next.call('tookOver'))
    }
    await this.#makePersistent(next)
    await this.#withTimeout(callTimeoutMs, old.call('retire'))
    return true
  }

  #followDrainTimes(services: readonly CatalogService[]): void {
    for (const { drainMs = 0 } of services) this.#longestDrainMs = Math.max(this.#longestDrainMs, drainMs)
    for (const [id, was] of this.#tasks) {
      const { drainMs } = this.catalog.service(was.service) ?? was
      if (drainMs === was.drainMs) continue
      this.#tasks.set(id, { ...was, drainMs })
      this.#sendToProxies('setTask', id, { ...was, drainMs })
    }
  }

  /**
   * A task needs the proxy if other nodes cannot connect to this one, so that it must open the tunnels itself, or if the proxy
   * listens on a host-mode port for the task. An empty address means that the peer only dials out.
   */
  #needsProxyFor({ ports }: LocalTask): boolean {
    return this.#deps.address() === '' || this.#undiallable !== undefined || ports.some(({ isProxied }) => isProxied)
  }

  #startProxy(): void {
    if (this.#proxy !== undefined || this.#isStopping) return
    const proxy = this.#spawn()
    this.#metrics = {}
    this.#proxy = proxy
    this.#sendState()
    void this.#makePersistent(proxy)
  }

  #spawn(): StartedProxy {
    const peer = this.#peerCalls(() => proxy === this.#proxy)
    const proxy: StartedProxy = startProxy(this.#deps.identity, peer, { isKept: this.#persistence !== undefined })
    this.#watch(proxy, { isStarting: true })
    return proxy
  }

  /**
   * Lets the proxy survive this peer. Call it only once the proxy has the whole state, because from then on the next peer can
   * adopt it.
   */
  async #makePersistent(proxy: StartedProxy): Promise<void> {
    if (this.#persistence === undefined) return
    const outliving = proxy.call('outlive', this.#persistence.dir, this.#persistence.build)
    const why = await this.#withTimeout(
      callTimeoutMs,
      outliving.then(() => undefined, messageOf),
    )
    // The peer may have ended the proxy as unused meanwhile, which is no failure.
    if (why !== undefined && proxy === this.#proxy)
      this.#deps.options.logger.warn({ why }, 'the proxy will not outlive this peer')
  }

  #watch(proxy: StartedProxy, { isStarting = false } = {}): void {
    this.#started.add(proxy)
    let frozen: string | undefined
    void proxy.ended.then((reason) => this.#proxyEnded(proxy, frozen ?? reason))
    const kill = (): void => {
      frozen = 'it no longer responded, so the peer killed it'
      proxy.kill()
    }
    const reported = (closed: readonly ClosedPort[] | undefined): void => {
      if (proxy === this.#proxy) this.#closedPorts = closed
    }
    watchProxy(proxy, this.#deps.clock, kill, reported, { isStarting })
  }

  #sendState(): void {
    this.#sendToProxies('setHttpPorts', this.#deps.options.httpPorts)
    this.#sendToProxies('setTrustedProxies', this.#deps.options.trustedProxies)
    this.#sendMembers()
    for (const [id, task] of this.#tasks) this.#sendToProxies('setTask', id, task)
    for (const challenge of this.#challenges.values()) this.#sendToProxies('answerLeader', challenge)
    this.#sendToProxies('updateCatalog', this.catalog.snapshot())
    this.names.resend()
  }

  #peerCalls(isCurrent: () => boolean): PeerCalls {
    return {
      fetchTicket: (node, address) => this.#tickets.fetch(node, address),
      inherit: async (key, handle) => {
        const proxy = this.#proxy
        try {
          await proxy?.call('inherit', key, handle)
        } finally {
          if (proxy === undefined || proxy.pid !== undefined) handle.close() // another process has its own copy
        }
      },
      warn: (fields, message) => this.#deps.options.logger.warn(fields, message),
      taskLeft: (task) => this.names.taskLeft(task),
      wake: (service) => this.#deps.wake(service),
      storeAccessRecords: (records) => this.#accessLogs.append(records),
      reportTraffic: (pid, byId) => this.traffic.take(pid, byId, this.#deps.clock.now()),
      sawUntrustedProxy: (proxy) => this.untrustedProxies.take(proxy, this.#deps.clock.now()),
      report: (metrics) => {
        if (isCurrent()) this.#metrics = metrics // a retired proxy may still be finishing its connections
      },
    }
  }

  async #proxyEnded(proxy: StartedProxy, why: string): Promise<void> {
    this.#started.delete(proxy)
    if (this.#started.size === 0) this.#metrics = {}
    if (proxy !== this.#proxy) return
    this.#proxy = undefined
    this.#closedPorts = [{ name: everyPort, why: "its proxy has exited; the peer's log says why", isIntended: false }]
    this.#deps.options.logger.warn({ why }, 'the proxy exited unexpectedly and is being restarted')
    await pause(this.#deps.clock, restartMs, this.#overdue.signal)
    this.#startProxy()
  }

  #retireIfUnused(): void {
    if (this.names.needsProxy) return
    if (this.#proxy === undefined || this.#tasks.size > 0 || this.catalog.services().length > 0) return
    void this.#end(this.#proxy)
    this.#proxy = undefined
  }

  async #end(proxy: StartedProxy): Promise<void> {
    // A proxy without a pid runs inside this process.
    const finished = proxy.pid === undefined ? proxy.call('finish') : proxy.call('end').then(() => proxy.ended)
    await this.#withTimeout<unknown>(this.#longestDrainMs, finished)
    proxy.kill()
  }

  async #sendMembersSoon(): Promise<void> {
    this.#silentNodes = undefined
    if (this.#proxy === undefined || this.#areMembersDue) return
    this.#areMembersDue = true
    await pause(this.#deps.clock, membersMs, this.#overdue.signal)
    this.#areMembersDue = false
    this.#sendMembers()
  }

  #sendMembers(): void {
    this.#sendToProxies('setOtherNodes', this.#otherNodes())
  }

  #otherNodes(): OtherNodes {
    const { identity, address, membership, options } = this.#deps
    const self = { id: identity.node, address: address(), undiallable: this.#undiallable }
    return otherNodesOf(self, membership.members(), options.publishAddress)
  }

  /** The proxy's response. Undefined if the proxy ends, the time is up or the signal aborts: no caller may hang on the proxy. */
  async #withTimeout<T>(timeoutMs: number, response: Promise<T>, signal?: AbortSignal): Promise<T | undefined> {
    const over = new AbortController()
    const aborted = anySignal([over.signal, this.#overdue.signal, ...(signal ? [signal] : [])])
    try {
      return await Promise.race([
        response.catch(() => undefined),
        pause(this.#deps.clock, timeoutMs, aborted).then(() => undefined),
      ])
    } finally {
      over.abort()
    }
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
  const ports = (spec.ports ?? []).map((port, index) => {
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
