/**
 * The DNS names and addresses of the individual containers on one routed network, where each container has an address that works
 * across nodes. Pure.
 */

import { parseTaskId } from '../../../../model/tasks/task.js'
import type { CatalogService, CatalogTask } from '../../../../model/traffic/catalog.js'
import type { Subnet } from '../../../../model/traffic/subnet.js'
import { type Catalog, namesOn } from '../../../discovery/index.js'
import type { NetworkBridge } from '../../../drivers/container-names.js'

/** An index of the catalog (the leader's list of services and tasks) at one moment. Build a new one after each change. */
export class RoutedNames {
  readonly subnet: Subnet
  readonly #network: string
  readonly #byName = new Map<string, CatalogTask[]>()
  readonly #byAddress = new Map<string, CatalogTask[]>()
  readonly #taskNames = new Map<CatalogTask, string>()
  /** `#` stands for the slot. */
  readonly #dottedHostnames = new Set<string>()
  readonly #serviceNames: ReturnType<typeof namesOn>
  readonly #catalog: Catalog

  /** @param services Those on the network. */
  constructor(
    { network, subnet }: Pick<NetworkBridge, 'network' | 'subnet'>,
    services: readonly CatalogService[],
    catalog: Catalog,
  ) {
    this.#network = network
    this.subnet = subnet
    this.#catalog = catalog
    this.#serviceNames = namesOn(
      network,
      services.map(({ hostname: _, ...service }) => service),
    )
    for (const service of services) {
      const domain = service.networks.find(({ id }) => id === network)?.name.toLowerCase()
      if (service.dottedHostname) this.#dottedHostnames.add(service.dottedHostname).add(`${service.dottedHostname}.${domain}`)
      for (const task of catalog.tasksOf(service.id)) {
        const address = this.addressOf(task)
        if (address === undefined || task.routed === undefined) continue
        const taskName = `${service.name}.${parseTaskId(task.id)?.slot}.${task.id}`.toLowerCase()
        this.#taskNames.set(task, taskName)
        add(this.#byAddress, address, task)
        for (const name of new Set([task.routed.hostname, taskName])) {
          add(this.#byName, name, task)
          add(this.#byName, `${name}.${domain}`, task)
        }
      }
    }
  }

  addressOf({ routed }: CatalogTask): string | undefined {
    return routed?.addresses[this.#network]
  }

  isServiceName(name: string): boolean {
    return this.#serviceNames.has(name)
  }

  /** True if a service gives its tasks this host name with a dot, even while it has none. */
  isDottedHostname(name: string): boolean {
    const ofSlots = Array.from(name.matchAll(/[1-9]\d*/g), ({ 0: slot, index }) => withoutSlot(name, slot, index))
    return [name, ...ofSlots].some((each) => this.#dottedHostnames.has(each))
  }

  /** The tasks that have this host name or task name. */
  tasksNamed(name: string): readonly CatalogTask[] {
    return this.#byName.get(name) ?? []
  }

  /** A task shares its address with a stop-first successor. */
  tasksAt(address: string): readonly CatalogTask[] {
    return this.#byAddress.get(address) ?? []
  }

  /** A name that resolves to the task's address and no other, because servers confirm a reverse lookup that way. */
  nameOf(task: CatalogTask): string | undefined {
    const hostname = task.routed?.hostname ?? ''
    const isHere = (other: CatalogTask): boolean => this.addressOf(other) === this.addressOf(task)
    // A service's name wins over a host name. With `dnsrr`, it resolves to the addresses of its tasks.
    const services = this.#serviceNames.get(hostname) ?? []
    const isOfTask = ({ id, isDnsrr, isAlwaysProxied }: CatalogService): boolean =>
      id === task.service && isDnsrr === true && !isAlwaysProxied && this.#catalog.tasksOf(id).every(isHere)
    const isUnique = this.tasksNamed(hostname).every(isHere) && services.every(isOfTask)
    return isUnique && isDnsName(hostname) ? hostname : this.#taskNames.get(task)
  }
}

/** The name with `#` in place of the number at this index. */
export function withoutSlot(name: string, slot: string, index: number): string {
  return `${name.slice(0, index)}#${name.slice(index + slot.length)}`
}

function add(index: Map<string, CatalogTask[]>, key: string, task: CatalogTask): void {
  const tasks = index.get(key)
  if (tasks === undefined) index.set(key, [task])
  else tasks.push(task)
}

function isDnsName(name: string): boolean {
  return name.length <= 64 && name.split('.').every((part) => /^[-\w]{1,63}$/.test(part))
}
