/**
 * Resolves a container's DNS query within its networks: container names, service names, `tasks.SERVICE`, per-slot host names and
 * reverse lookups. Pure.
 *
 * A service normally resolves to a virtual address, which this node's proxy forwards to a task. On a routed network, containers
 * have addresses that work across nodes, so those can be returned directly.
 */

import { parseTaskId } from '../../../../model/tasks/task.js'
import type { CatalogService, CatalogTask } from '../../../../model/traffic/catalog.js'
import { parseSubnet, subnetsOverlap } from '../../../../model/traffic/subnet.js'
import type { Catalog } from '../../../discovery/index.js'
import { preferHealthy } from '../../../discovery/prefer-healthy.js'
import type { DnsRecords } from './dns-messages.js'
import { type RoutedNames, withoutSlot } from './routed-names.js'

/** One network as this node sees it. */
export interface NetworkView {
  readonly names: ReadonlyMap<string, readonly CatalogService[]>
  /** Set if the network is routed. */
  readonly routed?: RoutedNames | undefined
  /** Undefined if none is free, or if the task's node seems dead. @param owner A service's name or a task's id. */
  virtualAddressOf(owner: string): string | undefined
  /** The own address of a container of this node. */
  containerAddressOf(task: string): string | undefined
}

export interface DnsClient {
  /** Absent for a container that skein did not start. */
  readonly task?: { readonly id: string; readonly service: string }
  readonly networks: readonly NetworkView[]
}

/** A service keeps its address, so its TTL only bounds how long a moved alias lingers. Tasks come and go. */
const ttlSeconds = { service: 5, task: 1 }
const tasksPrefix = 'tasks.'
const reverseSuffix = '.in-addr.arpa'

/** Undefined if nothing on the client's networks has the name. */
export function resolveDnsName(name: string, client: DnsClient, catalog: Catalog): DnsRecords | undefined {
  return (
    resolveContainerName(name, client, catalog) ??
    resolveServiceName(name, client, catalog) ??
    resolveTaskList(name, client, catalog) ??
    resolveSlotName(name, client, catalog) ??
    resolveAbsentHost(name, client) ??
    resolveReverse(name, client)
  )
}

/** On a routed network, a host name or a task's name means that very container, unless a service has the same name. */
function resolveContainerName(name: string, client: DnsClient, catalog: Catalog): DnsRecords | undefined {
  const found = client.networks.flatMap((network) => (network.routed?.tasksNamed(name) ?? []).map((task) => ({ task, network })))
  if (found.length === 0) return undefined
  const stackOf = ({ service }: { readonly service: string }) => catalog.service(service)?.stack
  const ofOwnStack = found.filter(({ task }) => client.task && stackOf(task) === stackOf(client.task))
  const candidates = ofOwnStack.length > 0 ? ofOwnStack : found
  const { network } = candidates[0] as (typeof found)[number]
  const tasks = candidates.filter((each) => each.network === network).map(({ task }) => task)
  // The name may belong to a service of the client's stack that has no task now, or to one that needs the proxy because it scales
  // on requests or to zero (`isAlwaysProxied`).
  const services = (servicesNamed(name, client, catalog) ?? slotNamed(name, client, catalog))?.services ?? []
  const isOfService = services.some(({ id, isAlwaysProxied }) => isAlwaysProxied || tasks.every(({ service }) => service !== id))
  if (isOfService || network.routed?.isServiceName(name)) return undefined
  const addresses = preferredTasks(tasks).flatMap((task) => addressOf(task, network, catalog) ?? [])
  return { addresses, ttlSeconds: ttlSeconds.task }
}

function resolveServiceName(name: string, client: DnsClient, catalog: Catalog): DnsRecords | undefined {
  const meant = servicesNamed(name, client, catalog)
  if (meant === undefined) return undefined
  const { network, services } = meant
  // Return the tasks' own addresses for a service with DNS round robin (`isDnsrr`), and for a container's host name. Even while
  // it has no task, such a name must not resolve to a virtual address, which clustered software would remember.
  const listsTasks = (service: CatalogService): boolean =>
    isDirect(service, network) && (service.isDnsrr === true || network.routed?.isServiceName(name) === false)
  const addresses = services.flatMap(
    (service) =>
      (listsTasks(service)
        ? undefined
        : (ownAddress(service, client, network, catalog) ?? network.virtualAddressOf(service.name))) ??
      taskAddresses(service, client, network, catalog),
  )
  return { addresses, ttlSeconds: services.some(listsTasks) ? ttlSeconds.task : ttlSeconds.service }
}

function resolveTaskList(name: string, client: DnsClient, catalog: Catalog): DnsRecords | undefined {
  const listed = name.startsWith(tasksPrefix) ? servicesNamed(name.slice(tasksPrefix.length), client, catalog) : undefined
  const addresses = listed?.services.flatMap((service) => taskAddresses(service, client, listed.network, catalog))
  return addresses && { addresses, ttlSeconds: ttlSeconds.task }
}

/**
 * `db-2` means the task in slot 2 of the service with the hostname `db-{{.Task.Slot}}`. The service's own tasks also find one that is
 * starting, because a health check may need a quorum.
 */
function resolveSlotName(name: string, client: DnsClient, catalog: Catalog): DnsRecords | undefined {
  const meant = slotNamed(name, client, catalog)
  if (meant === undefined) return undefined
  const { network, services, slot } = meant
  const visible = services.flatMap(({ id }) =>
    id === client.task?.service ? catalog.tasksOf(id).filter(({ state }) => state !== 'draining') : catalog.ready(id),
  )
  const tasks = preferredTasks(visible.filter(({ id }) => parseTaskId(id)?.slot === slot))
  const addresses = tasks.flatMap(({ id }) => network.containerAddressOf(id) ?? network.virtualAddressOf(id) ?? [])
  return { addresses, ttlSeconds: ttlSeconds.task }
}

/** Tries each number in the name as the slot (replica number). In the index of host names, `#` stands for the slot. */
function slotNamed(name: string, client: DnsClient, catalog: Catalog) {
  for (const { 0: slot, index } of name.matchAll(/[1-9]\d*/g)) {
    const meant = servicesNamed(withoutSlot(name, slot, index), client, catalog)
    if (meant !== undefined) return { ...meant, slot: Number(slot) }
  }
  return undefined
}

/** If the name were forwarded while its task is absent, a member of a cluster could connect to a public host of that name. */
function resolveAbsentHost(name: string, { networks }: DnsClient): DnsRecords | undefined {
  return networks.some(({ routed }) => routed?.isDottedHostname(name))
    ? { addresses: [], ttlSeconds: ttlSeconds.task }
    : undefined
}

/** No other server knows the addresses of a routed network, so an unused one is not forwarded. */
function resolveReverse(name: string, { networks }: DnsClient): DnsRecords | undefined {
  if (!name.endsWith(reverseSuffix)) return undefined
  const address = name.slice(0, -reverseSuffix.length).split('.').reverse().join('.')
  const range = parseSubnet(`${address}/32`)
  const names = range && networks.find(({ routed }) => routed && subnetsOverlap(routed.subnet, range))?.routed
  const [task] = preferredTasks(names?.tasksAt(address) ?? [])
  return names && { addresses: [], pointer: task && names.nameOf(task), ttlSeconds: ttlSeconds.task }
}

/** Of the tasks that share a name or address, the ready ones win, then those that start, then those that stop or wait. */
function preferredTasks(tasks: readonly CatalogTask[]): readonly CatalogTask[] {
  const groups = [isReady, isStarting, ({ state }: CatalogTask) => state === 'draining'].map((test) => tasks.filter(test))
  return groups.find(({ length }) => length > 0) ?? tasks
}

/** A routed container also counts as ready while its peer is down (`isAway`), because it needs neither that peer nor a proxy. */
function isReady({ state, isAway, routed }: CatalogTask): boolean {
  return state === 'ready' || (isAway === true && routed !== undefined)
}

/** Leaves out a task that still waits for its predecessor or a restart delay (`isHeld`). */
function isStarting({ state, routed }: CatalogTask): boolean {
  return state === 'starting' && !routed?.isHeld
}

/** True if clients connect to the service's containers without a proxy. */
function isDirect({ isAlwaysProxied }: CatalogService, { routed }: NetworkView): boolean {
  return routed !== undefined && !isAlwaysProxied
}

/** Two stacks on a shared network may both have a `db`. The client's own stack wins, and otherwise its first network. */
function servicesNamed(name: string, { task, networks }: DnsClient, catalog: Catalog) {
  const stack = task && catalog.service(task.service)?.stack
  let first: { readonly network: NetworkView; readonly services: readonly CatalogService[] } | undefined
  for (const network of networks) {
    const services = network.names.get(name)
    if (services === undefined) continue
    const own = services.filter((service) => service.stack === stack)
    if (own.length > 0) return { network, services: preferServing(own, catalog) }
    first ??= { network, services: preferServing(services, catalog) }
  }
  return first
}

function preferServing(services: readonly CatalogService[], catalog: Catalog): readonly CatalogService[] {
  const serving = services.filter(({ id }) => catalog.ready(id).length > 0)
  return serving.length > 0 ? serving : services
}

/**
 * The client's own address, if it looks up its own service while it is starting or is the only replica. A server may bind to its
 * own name, or use it for a health check.
 */
function ownAddress(service: CatalogService, { task }: DnsClient, network: NetworkView, catalog: Catalog): string | undefined {
  if (task?.service !== service.id) return undefined
  const slot = parseTaskId(task.id)?.slot
  const isAlone = catalog.tasksOf(service.id).every(({ id }) => parseTaskId(id)?.slot === slot)
  return isAlone || catalog.task(task.id)?.state === 'starting' ? network.containerAddressOf(task.id) : undefined
}

function taskAddresses(service: CatalogService, client: DnsClient, network: NetworkView, catalog: Catalog): readonly string[] {
  const tasks = isDirect(service, network) ? routedMembers(service, client, catalog) : catalog.ready(service.id)
  // A service that is scaled to zero has no tasks to list. Return its virtual address, because a connection to that wakes it.
  if (tasks.length === 0 && service.wakeTimeoutMs !== undefined) return [network.virtualAddressOf(service.name) ?? []].flat()
  return tasks.flatMap((task) => addressOf(task, network, catalog) ?? [])
}

/**
 * A service's own tasks also see the starting ones, because the members of a clustered app must find each other before they are
 * healthy. Other services see starting tasks only while none is ready.
 */
function routedMembers({ id }: CatalogService, client: DnsClient, catalog: Catalog): readonly CatalogTask[] {
  const tasks = catalog.tasksOf(id)
  const [ready, starting] = [tasks.filter(isReady), tasks.filter((task) => task.routed && isStarting(task))]
  if (client.task?.service === id) return [...ready, ...starting]
  // `isWithheld` marks a task of a new version whose share of the traffic is 0.
  return ready.length > 0 ? preferHealthy(ready, ({ isFailing }) => isFailing) : starting.filter(({ isWithheld }) => !isWithheld)
}

function addressOf(task: CatalogTask, network: NetworkView, catalog: Catalog): string | undefined {
  const own = network.routed?.addressOf(task) ?? network.containerAddressOf(task.id)
  return catalog.service(task.service)?.isAlwaysProxied
    ? (network.virtualAddressOf(task.id) ?? own)
    : (own ?? network.virtualAddressOf(task.id))
}
