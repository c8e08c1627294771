/**
 * The rules for the task range: a subnet in which a node gives virtual addresses to individual tasks, for programs such as
 * Prometheus that connect to each task. They choose the subnet, share it between namespaces, and decide which clients may use it.
 * Pure.
 */
import { hashText, mixBits } from '../../../../base/hash.js'
import type { CatalogService } from '../../../../model/traffic/catalog.js'
import { parseSubnet, subnetsOverlap } from '../../../../model/traffic/subnet.js'
import { taskAddressesMax } from '../../../../model/traffic/task-addresses.js'
import type { NetworkBridge } from '../../../drivers/container-names.js'
import type { VirtualPort } from './rules.js'

/** One namespace other than `default` gets at most a quarter of the addresses, and the last quarter is for `default`. */
const tenantShares = { each: taskAddressesMax / 4, all: (taskAddressesMax * 3) / 4 }

/**
 * The range is a /16 of 240.0.0.0/4, which RFC 1112 reserves, so it hides no real host. Several peers may share a host, and each
 * takes its own range. The range is much larger than `taskAddressesMax`, so a task nearly always gets the address of its hash.
 *
 * The result has the shape of a bridge, and only the upper half of a bridge's subnet holds virtual addresses. So its subnet is the
 * /15 whose upper half is the range.
 */
export function taskRangeOf(node: string): NetworkBridge {
  const hash = mixBits(hashText(node))
  const size = 2 ** 17
  // The last /8 holds the broadcast address.
  const first = 240 * 2 ** 24 + (hash % (15 * 128)) * size
  return { network: '', device: `skein-${hash.toString(16).padStart(8, '0')}`, subnet: { first, size } }
}

/** Counts the addresses in use, by namespace. `default` is undefined. */
export class AddressShares {
  readonly #used = new Map<string | undefined, number>()
  #total = 0

  constructor(owners: Iterable<string | undefined>) {
    for (const namespace of owners) this.#add(namespace)
  }

  /** Counts one more address, or returns why the namespace gets none. */
  take(namespace: string | undefined): string | undefined {
    if (this.#total >= taskAddressesMax) return `all ${taskAddressesMax} addresses for tasks are in use`
    const ofTenants = this.#total - (this.#used.get(undefined) ?? 0)
    if (namespace !== undefined && ((this.#used.get(namespace) ?? 0) >= tenantShares.each || ofTenants >= tenantShares.all))
      return `namespace ${namespace} has used its share of the addresses for tasks, which is at most ${tenantShares.each}`
    this.#add(namespace)
    return undefined
  }

  #add(namespace: string | undefined): void {
    this.#used.set(namespace, (this.#used.get(namespace) ?? 0) + 1)
    this.#total++
  }
}

/** As on Swarm's ingress network, a published port leads to its target. Prometheus dials tasks that way. A declared target wins. */
export function targetOfPublished({ ports }: CatalogService, { protocol, port }: VirtualPort): number | undefined {
  const declared = ports.filter((each) => each.protocol === protocol)
  return declared.some(({ target }) => target === port) ? port : declared.find(({ published }) => published === port)?.target
}

/** The bridge whose containers have this address. Undefined for a program of the host. */
export function bridgeOfClient(client: string, bridges: readonly NetworkBridge[]): NetworkBridge | undefined {
  const address = parseSubnet(`${client}/32`)
  return address && bridges.find(({ subnet }) => subnetsOverlap(subnet, address))
}

/**
 * A container reaches the tasks that share a network with it, as it does by name.
 * @param from The bridge on which the client is.
 * @param own The bridges of a task's container. Undefined for a container that skein did not start, which has only the network of
 * `from`, and none on Docker's default bridge (`isShared`).
 */
export function sharesNetwork(from: NetworkBridge, own: readonly NetworkBridge[] | undefined, service: CatalogService): boolean {
  return (own ?? (from.isShared ? [] : [from])).some(({ network }) => service.networks.some(({ id }) => id === network))
}
