/**
 * Ensures that each host name and published port belongs to only one namespace. A grant is a host name or port range that the
 * cluster's admin has assigned to a namespace. `default` may use whatever is not granted.
 */

import { SkeinError } from '../../../../base/errors.js'
import type { ResolvedServiceSpec, ServiceSpec } from '../../../../model/spec/service.js'
import { coversHost, coversPort, hostOverlap, type PortRange, portRanges } from '../../../../model/tenants/grants.js'
import { type PolicyViolation, portIndexes } from '../../../../model/tenants/isolation.js'
import { defaultNamespace, type Namespace } from '../../../../model/tenants/namespace.js'
import { claimsOfTask } from '../../../../model/traffic/port.js'
import { ingressClaims } from '../../../../model/traffic/resolve-ports.js'
import type { StoreView } from '../../view.js'
import { versionsInUse } from './demand.js'

/** The ports that were given to any namespace. */
export function grantedPorts(view: Pick<StoreView, 'namespaces'>): readonly PortRange[] {
  return [...view.namespaces()].flatMap(({ ports }) => portRanges(ports))
}

/**
 * Rejects a service of `default` that uses another namespace's grant. The error does not name that namespace, because viewers of
 * `default` can read it.
 * @throws {SkeinError} ERR_SKEIN_PORT_IN_USE
 */
export function rejectOthersGrants(view: StoreView, spec: ResolvedServiceSpec): void {
  if (spec.ports === undefined) return
  for (const namespace of view.namespaces()) {
    const [address] = grantsUsedBy(namespace, spec)
    if (address === undefined) continue
    const message = `service ${spec.name}: ${address} is given to a namespace (skein namespace ls); choose another, or the cluster's admin takes it back`
    throw new SkeinError('ERR_SKEIN_PORT_IN_USE', message, { address, reason: reasonOf(address) })
  }
}

/** What `rejectOthersGrants` would refuse, with its location in the spec. Only a caller that sees all namespaces learns the holder. */
export function grantViolations(
  view: StoreView,
  { spec, resolved }: { readonly spec: ServiceSpec; readonly resolved: ResolvedServiceSpec },
  { seesAll }: { readonly seesAll: boolean },
): readonly PolicyViolation[] {
  const indexes = portIndexes(spec)
  const pathOf = (address: string): string => {
    const route = resolved.routes?.findIndex(({ host }) => host === address) ?? -1
    const at = indexes[resolved.ports?.findIndex(({ published }) => String(published) === address) ?? -1]
    return route >= 0 ? `routes[${route}]` : at === undefined ? 'ports' : `ports[${at}]`
  }
  return [...view.namespaces()].flatMap((namespace) => {
    const holder = seesAll ? `namespace ${namespace.name}` : 'a namespace'
    return grantsUsedBy(namespace, resolved).map((address) => ({
      path: pathOf(address),
      why: `${address} is given to ${holder}; choose another, or the cluster's admin takes it back`,
    }))
  })
}

/** @throws {SkeinError} ERR_SKEIN_PORT_IN_USE if another namespace has one of the hosts or ports, or `default` uses one */
export function rejectTakenGrants(view: StoreView, wanted: Namespace): void {
  const { name, hosts = [], ports = [] } = wanted
  if (hosts.length + ports.length === 0) return
  const taken = (address: string, holder: string) =>
    new SkeinError('ERR_SKEIN_PORT_IN_USE', `namespace ${name}: ${address} ${holder}; choose another, or take it from there`, {
      address,
      reason: reasonOf(address),
    })
  const [overlapOf, ranges] = [hostOverlap(hosts), portRanges(ports)]
  for (const other of view.namespaces()) {
    if (other.name === name) continue
    for (const host of other.hosts ?? []) {
      const own = overlapOf(host)
      if (own !== undefined) throw taken(own, `overlaps the host ${host} of namespace ${other.name}`)
    }
    for (const [index, [from, to]] of portRanges(other.ports).entries()) {
      const own = ports[ranges.findIndex((range) => range[0] <= to && from <= range[1])]
      if (own !== undefined) throw taken(own, `overlaps the ports ${other.ports?.[index]} of namespace ${other.name}`)
    }
  }
  for (const service of view.servicesIn(defaultNamespace))
    for (const spec of versionsInUse(view, service)) {
      const [address] = grantsUsedBy(wanted, spec)
      if (address !== undefined) throw taken(address, `is used by service ${spec.name} of default`)
    }
}

/** A wider route, such as one for any host, is no conflict: it goes on to serve the names that the namespace has no route for. */
function grantsUsedBy({ hosts, ports }: Namespace, spec: ResolvedServiceSpec): readonly string[] {
  const names = hosts && spec.routes?.flatMap(({ host }) => (host !== undefined && coversHost(hosts, host) ? host : []))
  const ranges = portRanges(ports)
  const numbers = ports && portsOf(spec).filter((port) => coversPort(ranges, port))
  return [...new Set([...(names ?? []), ...(numbers ?? []).map(String)])]
}

/** The fixed ports of the nodes that a service takes. */
export function portsOf(spec: ResolvedServiceSpec): readonly number[] {
  return [...ingressClaims(spec), ...claimsOfTask(spec.task)].map(({ port }) => port)
}

/** @param grant A host, a port or a range of ports. */
function reasonOf(grant: string): 'port-taken' | 'host-taken' {
  return /^\d+(?:-\d+)?$/.test(grant) ? 'port-taken' : 'host-taken'
}
