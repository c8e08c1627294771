/**
 * Simulates a node's HTTP proxy for the pairwise tests, without sockets. It mirrors `lib/runtime/ingress/proxy/dialer`, and uses
 * the real catalog of routes and tasks, the real balancer and the real canary counter. A `deaf` version refuses connections, and
 * a `faulty` one responds with 500.
 */

import type { CatalogService } from '../../../../lib/model/traffic/catalog.js'
import { routesDigest } from '../../../../lib/model/traffic/routes-digest.js'
import type { ProxyRequest, ProxyResponse } from '../../../../lib/protocol/contract/peers/proxy.js'
import type { TaskTraffic } from '../../../../lib/runtime/agent/task-traffic.js'
import { Balancer, CanaryCounter, Catalog } from '../../../../lib/runtime/discovery/index.js'
import type { Container } from '../../drill/simulated/engine.js'
import type { Host } from '../../drill/simulated/host.js'
import type { Peer } from '../../drill/simulated/peer.js'
import type { Site, SiteProxy } from '../../drill/simulated/site.js'
import { names } from './shapes.js'

export interface VisitResponse {
  readonly status: 200 | 404 | 500 | 503
  /** The version that answered. */
  readonly version?: string
}

export interface Request {
  /** A request counts against a canary's port only at its first failed connection. */
  hasFailed: boolean
}

export function proxyAt(host: Host | undefined): SimulatedProxy | undefined {
  return host?.peer?.proxy as SimulatedProxy | undefined
}

export class SimulatedProxy implements SiteProxy {
  readonly #site: Site
  readonly #peer: Peer
  readonly #host: Host
  readonly #catalog = new Catalog()
  readonly #balancer: Balancer
  readonly #canaries: CanaryCounter
  /** The health of the local tasks that the agent has opened to traffic. */
  readonly #local = new Map<string, string>()
  #usedAtMs: number
  #isWaking = false
  /** After a boot, a real proxy opens its ports only once it has the routes. */
  hasCatalog = false

  /** The hooks through which the node's agent updates the proxy. A drain lasts until the container's simulated stream closes. */
  readonly traffic: TaskTraffic = {
    updateCatalog: (update) => {
      this.hasCatalog = true
      this.#catalog.apply(update)
    },
    reserve: async ({ spec }) => (spec.ports ?? []).map(({ target = 0 }) => target),
    open: ({ id }) => void this.#local.set(id, 'healthy'),
    setHealth: (task, health) => void (this.#local.has(task) && this.#local.set(task, health)),
    drain: (task) =>
      this.#local.delete(task) ? [...this.#host.engine.containers].find((each) => each.task === task)?.stream : undefined,
    close: (task) => void this.#local.delete(task),
  }

  constructor(site: Site, peer: Peer, host: Host) {
    this.#site = site
    this.#peer = peer
    this.#host = host
    this.#balancer = new Balancer(this.#catalog, site.time.random)
    this.#canaries = new CanaryCounter(this.#catalog, String(site.serial()))
    this.#usedAtMs = site.time.nowMs
  }

  /** The service under test with its routes and access rules, as this node knows it. */
  get service(): CatalogService | undefined {
    return this.named(names.service)
  }

  named(name: string): CatalogService | undefined {
    return this.#catalog.named(name)
  }

  /**
   * Responds to the peer's queries: canary counts, idle time, whether the routes have arrived, and whether a task accepts
   * connections. `{}` means success.
   */
  handle(request: ProxyRequest): ProxyResponse | undefined {
    if (request.type === 'canaries') return { canaries: this.#canaries.reports() }
    if (request.type === 'idle') return { idleMs: request.services.map(() => this.#site.time.nowMs - this.#usedAtMs) }
    if (request.type === 'routes')
      return request.services.every(({ id, digest }) => routesDigest(this.#catalog.service(id)) === digest)
        ? {}
        : { problem: 'its proxy has not received the routes' }
    if (request.type !== 'probe') return undefined
    const found = this.#connect(request.task)
    return typeof found === 'string' ? { problem: `the connection is ${found}` } : {}
  }

  /** Forwards a request, trying each ready task once. Returns undefined if the request has to wait. */
  pass(request: Request): VisitResponse | undefined {
    const [{ service }, { time, hosts, network }] = [this, this.#site]
    if (!service?.routes?.length) return { status: 404 }
    this.#usedAtMs = time.nowMs
    const tried = new Set<string>()
    const pick = () => this.#balancer.pick({ service: service.id, after: [...tried][0] }, time.nowMs, tried)
    for (let task = pick(); task !== undefined; task = pick()) {
      const { id, node } = task
      const taskProxy = proxyAt(hosts.find(({ peer, name }) => peer?.node === node && network.reaches(this.#host.name, name)))
      const found = taskProxy === undefined ? 'not offered' : taskProxy.#connect(id)
      if (typeof found !== 'string') return this.#serve(found)
      if (found === 'refused' && !request.hasFailed) this.#canaries.refused(id)
      request.hasFailed = true
      tried.add(id)
    }
    if (tried.size === 0 && this.#catalog.tasksOf(service.id).some(({ isUnready }) => isUnready)) return { status: 503 }
    if (service.isStopped) return { status: 503 }
    // A service that is scaled to zero is woken, and the request waits for it.
    if (service.isAsleep && !this.#isWaking) void this.#wake()
    return undefined
  }

  /** Connects to a local task. `not offered` means that the agent has not opened it to traffic, or that it is unready. */
  #connect(task: string): Container | 'refused' | 'not offered' {
    if ((this.#local.get(task) ?? 'unready') === 'unready') return 'not offered'
    const container = [...this.#host.engine.containers].find((each) => each.task === task)
    return container?.state === 'healthy' && !container.program.version.endsWith('deaf') ? container : 'refused'
  }

  #serve({ task, program: { version } }: Container): VisitResponse {
    const status = version.endsWith('faulty') ? 500 : 200
    this.#canaries.countResponse(task, { status })
    return { status, version }
  }

  async #wake(): Promise<void> {
    this.#isWaking = true
    // After a failure, the next retry of a waiting request wakes the service again.
    await this.#peer.wake(names.service).catch(() => undefined)
    this.#isWaking = false
  }
}
