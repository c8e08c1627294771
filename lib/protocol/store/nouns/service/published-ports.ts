/** Gives each published port to one service. This runs during apply, so concurrent writes cannot take the same port. Pure. */

import { SkeinError } from '../../../../base/errors.js'
import type { ResolvedServiceSpec } from '../../../../model/spec/service.js'
import { coversPort, type PortRange, portRanges } from '../../../../model/tenants/grants.js'
import { claimsOfTask, collide, formatClaim, type PortClaim, type ResolvedPort } from '../../../../model/traffic/port.js'
import { ingressClaims, withPorts } from '../../../../model/traffic/resolve-ports.js'
import type { View } from '../../view.js'
import { grantedPorts } from '../namespace/grants.js'
import { refuseTakenRoutes } from './http-routes.js'

/** Swarm's range. Linux takes the ports of outgoing connections from 32768 up. */
const freeRange: PortRange = [30_000, 32_767]

type Services = Pick<View, 'service' | 'services' | 'spec' | 'namespace' | 'namespaces'>

interface Holder extends PortClaim {
  readonly service: string
  readonly isOnEveryNode: boolean
}

/**
 * Returns the spec with a free port in place of each `published: 0`. A service keeps such ports across updates.
 * @throws {SkeinError} ERR_SKEIN_PORT_IN_USE naming the service that has the port, or one of the routes
 */
export function claimPorts(view: Services, id: string, spec: ResolvedServiceSpec): ResolvedServiceSpec {
  if (spec.ports === undefined) return spec
  refuseTakenRoutes(view, id, spec)
  const holders = holdersExcept(view, id)
  const own = holdersOf(spec)
  for (const claim of own) refuseTaken(claim, holders.get(claim.port) ?? [])
  const taken = new Set([...holders.keys(), ...own.map(({ port }) => port)])
  const before = view.spec(id, view.service(id)?.specVersion ?? 0)?.ports ?? []
  const pool = poolOf(view, spec.task.namespace)
  const ports = spec.ports
    .map((port) => (port.published === 0 ? take(port, keptPort(port, before, taken, pool), taken) : port))
    .map((port) => (port.published === 0 ? take(port, freePort(taken, pool), taken) : port))
  return withPorts(spec, ports)
}

/** Where the free ports of a service come from. */
interface Pool {
  readonly ranges: readonly PortRange[]
  readonly remedy: string
  /** The parts of `ranges` that belong to others. */
  reserved(): readonly PortRange[]
}

function poolOf(view: Services, namespace: string | undefined): Pool {
  if (namespace === undefined)
    return { ranges: [freeRange], remedy: 'name a port in "published"', reserved: () => grantedPorts(view) }
  const remedy = `the cluster's admin can run skein namespace update ${namespace} --port-add RANGE`
  return { ranges: portRanges(view.namespace(namespace)?.ports), remedy, reserved: () => [] }
}

function holdersExcept(view: Services, except: string): ReadonlyMap<number, readonly Holder[]> {
  const holders = new Map<number, Holder[]>()
  for (const { id, specVersion } of view.services()) {
    const spec = view.spec(id, specVersion)
    if (id === except || spec?.ports === undefined) continue
    for (const holder of holdersOf(spec)) holders.set(holder.port, [...(holders.get(holder.port) ?? []), holder])
  }
  return holders
}

function holdersOf(spec: ResolvedServiceSpec): readonly Holder[] {
  return [
    ...ingressClaims(spec).map((claim) => ({ ...claim, service: spec.name, isOnEveryNode: true })),
    ...claimsOfTask(spec.task).map((claim) => ({ ...claim, service: spec.name, isOnEveryNode: false })),
  ]
}

/** Two services may bind their tasks to the same port: the scheduler keeps them on different nodes. */
function refuseTaken(claim: Holder, others: readonly Holder[]): void {
  const other = others.find((each) => (each.isOnEveryNode || claim.isOnEveryNode) && collide(each, claim))
  if (other === undefined) return
  const address = formatClaim(claim)
  const words = `service ${claim.service}: port ${address} is taken by service ${other.service}; choose another port, or remove it there`
  throw new SkeinError('ERR_SKEIN_PORT_IN_USE', words, { address, reason: 'port-taken' })
}

function take(port: ResolvedPort, published: number, taken: Set<number>): ResolvedPort {
  taken.add(published)
  return { ...port, published }
}

/** The free port that the previous spec had for the same target, or 0. */
function keptPort(port: ResolvedPort, before: readonly ResolvedPort[], taken: ReadonlySet<number>, pool: Pool): number {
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
  throw new SkeinError('ERR_SKEIN_PORT_IN_USE', `all ports of ${address} are published; ${pool.remedy}`, {
    address,
    reason: 'no-free-port',
  })
}
