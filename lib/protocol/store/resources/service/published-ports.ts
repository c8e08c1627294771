/**
 * Allocates published ports, and rejects a spec that declares another service's route or port (an "address"). Every manager runs
 * this when it applies the write, so concurrent writes cannot take the same port. Two services of one stack may share an address
 * while it passes from one to the other. Pure.
 */

import { SkeinError } from '../../../../base/errors.js'
import { supports } from '../../../../model/capabilities.js'
import type { ResolvedServiceSpec } from '../../../../model/spec/service.js'
import { coversPort, type PortRange, portRanges } from '../../../../model/tenants/grants.js'
import type { ResolvedPort } from '../../../../model/traffic/port.js'
import { withPorts } from '../../../../model/traffic/resolve-ports.js'
import type { StoreView } from '../../view.js'
import { grantedPorts } from '../namespace/grants.js'
import {
  addressesClash,
  addressesOf,
  isInStackOf,
  type OwnedAddress,
  ownedAddresses,
  relatedAddresses,
  type ServiceAddress,
} from './served-addresses.js'

/** Swarm's range. Linux takes the ports of outgoing connections from 32768 up. */
const freeRange: PortRange = [30_000, 32_767]

type Services = Pick<StoreView, 'cluster' | 'service' | 'services' | 'spec' | 'namespace' | 'namespaces'>

/** These writes may declare an address that another service of their stack has. */
type Sharing = 'handover' | 'rollback'

/**
 * Returns the spec with a free port in place of each `published: 0`. A service keeps such ports across updates.
 * @throws {SkeinError} ERR_SKEIN_PORT_IN_USE naming the service that has the port, or one of the routes
 */
export function claimPorts(view: Services, id: string, spec: ResolvedServiceSpec, sharing?: Sharing): ResolvedServiceSpec {
  if (spec.ports === undefined) return spec
  const [own, others] = [addressesOf(spec), relatedAddresses(view, id, spec)]
  rejectTaken(view, id, spec, others, supports(view.cluster, 'servedRoutes') ? sharing : undefined)
  const taken = new Set([...others, ...own].flatMap(({ claim }) => claim?.port ?? []))
  const before = view.spec(id, view.service(id)?.specVersion ?? 0)?.ports ?? []
  const pool = poolOf(view, spec.task.namespace)
  const ports = spec.ports
    .map((port) => (port.published === 0 ? take(port, retainedPort(port, before, taken, pool), taken) : port))
    .map((port) => (port.published === 0 ? take(port, freePort(taken, pool), taken) : port))
  return withPorts(spec, ports)
}

/** Where the free ports of a service come from. */
interface Pool {
  readonly ranges: readonly PortRange[]
  readonly hint: string
  /** The parts of `ranges` that belong to others. */
  reserved(): readonly PortRange[]
}

function poolOf(view: Services, namespace: string | undefined): Pool {
  if (namespace === undefined)
    return { ranges: [freeRange], hint: 'name a port in "published"', reserved: () => grantedPorts(view) }
  const hint = `the cluster's admin can run skein namespace update ${namespace} --port-add RANGE`
  return { ranges: portRanges(view.namespace(namespace)?.ports), hint, reserved: () => [] }
}

/**
 * Throws if another service has one of the spec's addresses, and may not share it. Ports have a `claim`, and routes have none. An
 * address is `proxied` unless tasks bind it on their nodes.
 */
function rejectTaken(
  view: Services,
  id: string,
  spec: ResolvedServiceSpec,
  others: readonly OwnedAddress[],
  sharing: Sharing | undefined,
): void {
  const was = view.service(id)
  const before = was === undefined ? [] : ownedAddresses(view, was)
  const byPortOrKey = new Map<string | number, OwnedAddress[]>()
  const portOrKeyOf = ({ claim, key }: ServiceAddress) => claim?.port ?? key
  for (const other of others) byPortOrKey.set(portOrKeyOf(other), [...(byPortOrKey.get(portOrKeyOf(other)) ?? []), other])
  const rejected = addressesOf(spec).flatMap((address) => {
    const rivals = byPortOrKey.get(portOrKeyOf(address))?.filter((other) => addressesClash(address, other)) ?? []
    if (rivals.length === 0) return []
    const had = before.find(({ key, proxied }) => key === address.key && !proxied === !address.proxied)
    const mayShare = (rival: OwnedAddress): boolean => {
      if (!isInStackOf(rival.service, spec)) return false
      // A handover between the two is already under way.
      if (had !== undefined && (had.state !== 'serving' || rival.state !== 'serving')) return true
      // At most two services may declare one address.
      if (rival.service !== rivals[0]?.service) return false
      // `held`: the rival no longer declares the address, and only serves it until a successor comes.
      return sharing === 'handover' || rival.state === 'held' || (sharing === 'rollback' && address.proxied !== undefined)
    }
    return rivals.filter((rival) => !mayShare(rival)).map((rival) => ({ address, rival }))
  })
  // The rejection is stored, so all skein versions must name the same address: the first route in the tables, or the spec's first
  // port.
  const routes = rejected.filter(({ address }) => address.claim === undefined)
  const first = routes.sort((a, b) => others.indexOf(a.rival) - others.indexOf(b.rival))[0] ?? rejected[0]
  if (first === undefined) return
  const { key: address, claim } = first.address
  const message = `service ${spec.name}: ${claim ? 'port' : 'route'} ${address} is taken by service ${first.rival.service.spec.name}; choose another ${claim ? 'port' : 'host or path'}, or remove it there`
  throw new SkeinError('ERR_SKEIN_PORT_IN_USE', message, { address, reason: claim ? 'port-taken' : 'host-taken' })
}

function take(port: ResolvedPort, published: number, taken: Set<number>): ResolvedPort {
  taken.add(published)
  return { ...port, published }
}

/** The free port that the previous spec had for the same target, or 0. */
function retainedPort(port: ResolvedPort, before: readonly ResolvedPort[], taken: ReadonlySet<number>, pool: Pool): number {
  for (const { name, target, protocol, published = 0 } of before) {
    const isSame = protocol === port.protocol && (name === undefined ? target === port.target : name === port.name)
    if (isSame && coversPort(pool.ranges, published) && !taken.has(published)) return published
  }
  return 0
}

function freePort(taken: ReadonlySet<number>, pool: Pool): number {
  const reserved = pool.reserved()
  for (const [from, to] of pool.ranges)
    for (let port = from; port <= to; port++) {
      if (taken.has(port)) continue
      const others = reserved.find((range) => coversPort([range], port))
      if (others === undefined) return port
      port = others[1]
    }
  const address = pool.ranges.map((range) => [...new Set(range)].join('-')).join(', ')
  throw new SkeinError('ERR_SKEIN_PORT_IN_USE', `all ports of ${address} are published; ${pool.hint}`, {
    address,
    reason: 'no-free-port',
  })
}
