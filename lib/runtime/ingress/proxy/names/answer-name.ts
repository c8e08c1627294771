/** Decides what a host name means to a container. Pure. */

import { parseTaskId } from '../../../../model/tasks/task.js'
import type { CatalogService } from '../../../../model/traffic/catalog.js'
import type { Catalog } from '../../../discovery/index.js'
import type { Found } from './dns-messages.js'

/** One network as this node sees it. */
export interface NetworkView {
  readonly names: ReadonlyMap<string, readonly CatalogService[]>
  /** Undefined if none is free, or if the task's node seems dead. @param owner A service's name or a task's id. */
  virtualAddressOf(owner: string): string | undefined
  /** The own address of a container of this node. */
  containerAddressOf(task: string): string | undefined
}

export interface Asker {
  /** Absent for a container that skein did not start. */
  readonly task?: { readonly id: string; readonly service: string }
  readonly networks: readonly NetworkView[]
}

/** A service keeps its address, so its time only bounds how long a moved alias lingers. Tasks come and go. */
const ttlSeconds = { service: 5, task: 1 }
const tasksPrefix = 'tasks.'

/** Undefined if no service on the asker's networks has the name. */
export function answerName(name: string, asker: Asker, catalog: Catalog): Found | undefined {
  const meant = servicesNamed(name, asker, catalog)
  if (meant !== undefined) {
    const { network, services } = meant
    const addresses = services.flatMap(
      (service) =>
        ownAddress(service, asker, network, catalog) ??
        network.virtualAddressOf(service.name) ??
        taskAddresses(service, network, catalog),
    )
    return { addresses, ttlSeconds: ttlSeconds.service }
  }
  const listed = name.startsWith(tasksPrefix) ? servicesNamed(name.slice(tasksPrefix.length), asker, catalog) : undefined
  if (listed === undefined) return answerSlotName(name, asker, catalog)
  return {
    addresses: listed.services.flatMap((service) => taskAddresses(service, listed.network, catalog)),
    ttlSeconds: ttlSeconds.task,
  }
}

/** `db-2` means the task in slot 2 of the service with the hostname `db-{{.Task.Slot}}`. */
function answerSlotName(name: string, asker: Asker, catalog: Catalog): Found | undefined {
  for (const { 0: slot, index } of name.matchAll(/[1-9]\d*/g)) {
    const meant = servicesNamed(`${name.slice(0, index)}#${name.slice(index + slot.length)}`, asker, catalog)
    if (meant === undefined) continue
    const { network, services } = meant
    const tasks = services.flatMap(({ id }) => catalog.ready(id)).filter(({ id }) => parseTaskId(id)?.slot === Number(slot))
    const addresses = tasks.flatMap(({ id }) => network.containerAddressOf(id) ?? network.virtualAddressOf(id) ?? [])
    return { addresses, ttlSeconds: ttlSeconds.task }
  }
  return undefined
}

/** Two stacks on a shared network may both have a `db`. The asker's own stack wins, and otherwise its first network. */
function servicesNamed(name: string, { task, networks }: Asker, catalog: Catalog) {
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

/** A server may bind to its own name, or probe itself by it. That works while its task starts, and always for a single replica. */
function ownAddress(service: CatalogService, { task }: Asker, network: NetworkView, catalog: Catalog): string | undefined {
  if (task?.service !== service.id) return undefined
  const slot = parseTaskId(task.id)?.slot
  const isAlone = catalog.tasksOf(service.id).every(({ id }) => parseTaskId(id)?.slot === slot)
  return isAlone || catalog.task(task.id)?.state === 'starting' ? network.containerAddressOf(task.id) : undefined
}

function taskAddresses(service: CatalogService, network: NetworkView, catalog: Catalog): readonly string[] {
  const ready = catalog.ready(service.id)
  // A client of `tasks.NAME` wakes a sleeping service through the service's own address.
  if (ready.length === 0 && service.wakeTimeoutMs !== undefined) return [network.virtualAddressOf(service.name) ?? []].flat()
  const directly = (id: string): string | undefined => (service.isAlwaysProxied ? undefined : network.containerAddressOf(id))
  return ready.flatMap(({ id }) => directly(id) ?? network.virtualAddressOf(id) ?? network.containerAddressOf(id) ?? [])
}
