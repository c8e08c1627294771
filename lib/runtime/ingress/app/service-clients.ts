/**
 * How an app that embeds a peer calls services: implements `pick`, `address`, `agent` and `dispatcher` of `peer.endpoints`. Tasks
 * are known from two sources: the catalog, which is the leader's list of services and their tasks, and gossip between nodes.
 */
import type { Agent } from 'node:http'
import type { Socket } from 'node:net'
import type { Clock } from '../../../base/clock.js'
import { SkeinError } from '../../../base/errors.js'
import { type HostPort, parseHostPort } from '../../../base/host-port.js'
import type { Random } from '../../../base/random.js'
import { parseTaskId } from '../../../model/tasks/task.js'
import type { CatalogService, CatalogTask } from '../../../model/traffic/catalog.js'
import type { Endpoint, Endpoints, FetchDispatcher } from '../../../protocol/contract/networks.js'
import { Balancer, type Catalog, portByName, portByNumber } from '../../discovery/index.js'
import type { LocalAddress } from '../destination.js'
import { destinationAt } from '../destination.js'
import type { Gateway } from '../gateway-protocol.js'
import { fetchDispatcher } from './fetch-dispatcher.js'
import { serviceAgent } from './service-agent.js'
import { connectToAny, ServicePool } from './service-pool.js'

export interface ServiceClientsDeps {
  readonly catalog: Catalog
  readonly clock: Clock
  readonly random: Random
  /** The endpoints known from gossip. They include apps that have announced themselves, and services that declare no ports. */
  listed(service: string): readonly Endpoint[]
  /** Brings a copy of the catalog up to date before it is read. */
  refresh?(): void
  /** The ids of the nodes that are unresponsive. */
  silentNodes(): ReadonlySet<string>
  /** Opens the loopback port through which the node's proxy connects the app to tasks. */
  openGateway(): Promise<Gateway>
  /** Tells the proxy how many requests went over reused connections, which it cannot count itself. */
  countRequests(byTask: ReadonlyMap<string, number>): void
  /** Resolves with a port of 127.0.0.1 once it is open. */
  openAddress(address: Omit<LocalAddress, 'localPort'>): Promise<number>
}

export class ServiceClients implements Omit<Endpoints, 'list' | 'watch'> {
  readonly pool: ServicePool
  readonly #deps: ServiceClientsDeps
  readonly #balancer: Balancer
  #agent: Agent | undefined

  constructor(deps: ServiceClientsDeps) {
    this.#deps = deps
    this.#balancer = new Balancer(deps.catalog, deps.random)
    this.pool = new ServicePool({ ...deps, balancer: this.#balancer })
  }

  /** Picks an endpoint that is eligible, which means that it should get traffic. Undefined if there is none. */
  pick(name: string): Endpoint | undefined {
    const { listed, clock } = this.#deps
    const service = this.#findService(name)
    if (service === undefined) return this.#eligible(listed(name))[0]
    const known = listed(service.id)
    const ineligible = new Set(known.filter(({ eligible }) => !eligible).map(({ task }) => task))
    const task = this.#balancer.pick({ service: service.id, balance: 'round-robin' }, clock.now(), ineligible)
    // Gossip may report a new task before the catalog does.
    if (task === undefined)
      return this.#eligible(known.filter((each) => this.#deps.catalog.task(each.task)?.state === 'starting'))[0]
    if (this.#balancer.silentNodes.has(task.node)) return undefined
    return known.find((each) => each.task === task.id) ?? endpointOf(service, task)
  }

  async address(name: string, port?: string | number): Promise<HostPort> {
    const isNumber = typeof port === 'number' && Number.isInteger(port) && port >= 1 && port <= 65_535
    if (!isNumber && port !== undefined && typeof port !== 'string')
      throw new SkeinError('ERR_SKEIN_INVALID_OPTION', 'port: expected a name, or a number from 1 to 65535', { option: 'port' })
    const service = this.#findService(name)
    if (service === undefined)
      throw new SkeinError('ERR_SKEIN_NOT_FOUND', `this node knows no service ${name} with ports, PORT or an image`, {
        kind: 'service',
        ref: name,
      })
    if (typeof port !== 'number' && portByName(service, port) === undefined) {
      const message = `service ${name} declares no TCP port${port === undefined ? '' : ` named ${port}`}; give the port's number`
      throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'port' })
    }
    return { host: '127.0.0.1', port: await this.#deps.openAddress({ service: service.name, portName: port }) }
  }

  agent(): Agent {
    this.#agent ??= serviceAgent((host, port) => this.#connect(host, port))
    return this.#agent
  }

  dispatcher(): FetchDispatcher {
    return fetchDispatcher(this.agent()) as unknown as FetchDispatcher
  }

  #findService(name: string): CatalogService | undefined {
    if (typeof name !== 'string' || name === '')
      throw new SkeinError('ERR_SKEIN_INVALID_OPTION', 'service: expected the name or id of a service', { option: 'service' })
    const { catalog, silentNodes, refresh } = this.#deps
    refresh?.()
    this.#balancer.silentNodes = silentNodes()
    const service = catalog.named(name) ?? catalog.service(name)
    // Only the services of the `default` namespace, whose `namespace` is undefined, can be called.
    return service?.namespace === undefined ? service : undefined
  }

  /** Undefined if the host is not a service. A URL without a port arrives as 80, and means the service's main port. */
  #connect(host: string, number: number): Promise<Socket> | undefined {
    const service = this.#findService(host)
    // The proxy connects to no other port of a service that has only `PORT`.
    if (service !== undefined && (service.envPort === undefined || number === 80 || number === service.envPort)) {
      const isMain = number === 80 && !service.ports.some(({ target }) => target === 80)
      const port = (isMain ? portByName(service, undefined) : undefined) ?? portByNumber(service, 'tcp', number)
      return this.pool.take(destinationAt(service, port), service.wakeTimeoutMs)
    }
    const listed = this.#deps.listed(host)
    if (listed.length === 0 && service === undefined) return undefined
    return connectToAny(this.#eligible(listed).flatMap((each) => addressOf(each, number) ?? []))
  }

  /** The eligible endpoints, rotated to begin at a random one. */
  #eligible(endpoints: readonly Endpoint[]): readonly Endpoint[] {
    const eligible = endpoints.filter((each) => each.eligible)
    const start = Math.floor(this.#deps.random() * eligible.length)
    return [...eligible.slice(start), ...eligible.slice(0, start)]
  }
}

/**
 * Port 80 stands for a URL without a port. It means the HTTP address that the app has announced, or else the endpoint's first
 * port.
 */
function addressOf({ announced, host, ports }: Endpoint, number: number): HostPort | undefined {
  if (number !== 80) return { host, port: number }
  return announced?.http === undefined ? { host, port: ports[0] ?? number } : parseHostPort(announced.http)
}

/** For a task whose gossip this node does not receive, because it runs no task on the same network. */
function endpointOf({ id: service, name, networks, ports, envPort }: CatalogService, task: CatalogTask): Endpoint {
  const slot = parseTaskId(task.id)?.slot ?? 0
  const published = ports.filter((port) => port.published !== undefined)
  return {
    task: task.id,
    name: `${name}.${slot}`,
    service,
    serviceName: name,
    slot,
    node: task.node,
    networks: networks.map((network) => network.name).sort(),
    host: parseHostPort(task.address)?.host ?? '',
    ports: task.ports ?? (envPort === undefined ? [] : [envPort]),
    ...(published.length > 0 && { published }),
    state: 'ready',
    eligible: true,
    ...(task.isFailing && { failing: true }),
  }
}
