/**
 * Determines which service serves each address (an HTTP route or a port), and which waits to take it over. Managers use the
 * results when they apply commands, so changing these rules needs a new feature level. Pure.
 */

import type { ResolvedServiceSpec, Service } from '../../../../model/spec/service.js'
import { stackLabel } from '../../../../model/stacks/stack-label.js'
import { hostPatterns, isBelow, type ResolvedRoute, type RouteIndex, routeKey } from '../../../../model/traffic/http-route.js'
import { claimsOfTask, formatClaim, type PortClaim, portsCollide, type ResolvedPort } from '../../../../model/traffic/port.js'
import { ingressClaims } from '../../../../model/traffic/resolve-ports.js'
import type { HeldAddress } from '../../../../model/traffic/served.js'
import type { StoreView } from '../../view.js'
import { cachedPerService } from './service-cache.js'

type Services = Pick<StoreView, 'services' | 'spec'>

/** A route, an ingress port, or a port that tasks bind on their nodes. */
export interface ServiceAddress {
  /** Such as `example.com/api` or `8080/tcp`. */
  readonly key: string
  /** The port that is occupied. Absent for a route. */
  readonly claim?: PortClaim
  /** What the proxies serve. Absent for a port that tasks bind, which no proxy can hand over. */
  readonly proxied?: HeldAddress
}

export interface OwnedAddress extends ServiceAddress {
  readonly service: Service
  /**
   * - `serving`: the service declares the address and receives its traffic.
   * - `held`: it no longer declares the address, but serves it until a successor takes over.
   * - `waiting`: it declares the address, but another service still receives the traffic.
   * - `yielded`: it declares the address, but a successor has taken it.
   */
  readonly state: 'serving' | 'held' | 'waiting' | 'yielded'
}

export interface PendingSwitch {
  readonly address: string
  readonly owner: Service
  /** The owner still declares the same address, so only a stack deploy decides when it moves. */
  readonly isContested: boolean
}

export function addressesOf({ routes = [], ports = [], task }: ResolvedServiceSpec): readonly ServiceAddress[] {
  return [
    ...routes.flatMap((route) => proxiedAddress({ route, port: ports[route.portIndex] as ResolvedPort })),
    ...ports.flatMap((port) => proxiedAddress({ port })),
    ...claimsOfTask(task).map((claim) => ({ key: formatClaim(claim), claim })),
  ]
}

/** Empty for a port that is not published in ingress mode. */
export function proxiedAddress(proxied: HeldAddress): readonly ServiceAddress[] {
  if (proxied.route !== undefined) return [{ key: routeKey(proxied.route), proxied }]
  return ingressClaims({ ports: [proxied.port] }).map((claim) => ({ key: formatClaim(claim), claim, proxied }))
}

export function ownedAddresses(view: Pick<StoreView, 'spec'>, service: Service): readonly OwnedAddress[] {
  const spec = view.spec(service.id, service.specVersion)
  const { waiting = [], yielded = [], held = [] } = service.served ?? {}
  const stateOf = (key: string): OwnedAddress['state'] =>
    waiting.some(({ address }) => address === key) ? 'waiting' : yielded.includes(key) ? 'yielded' : 'serving'
  return [
    ...(spec?.ports === undefined ? [] : addressesOf(spec)).map((each) => ({ ...each, service, state: stateOf(each.key) })),
    ...held.flatMap(proxiedAddress).map((each) => ({ ...each, service, state: 'held' as const })),
  ]
}

export function addressesOfOtherServices(view: Services, id: string): readonly OwnedAddress[] {
  return [...view.services()].flatMap((service) => (service.id === id ? [] : ownedAddresses(view, service)))
}

const cachedAddresses = cachedPerService(ownedAddresses)

/**
 * The part of `addressesOfOtherServices` that can affect a write of this spec, in the same order: all ports, and the routes that
 * match a host which the service has before or after the write.
 */
export function relatedAddresses(
  view: Services & Pick<StoreView, 'service'>,
  id: string,
  spec: ResolvedServiceSpec,
): readonly OwnedAddress[] {
  const was = view.service(id)
  const routes = [...(spec.routes ?? []), ...routesAmong(was ? ownedAddresses(view, was) : [])]
  const hosts = new Set(routes.flatMap(({ host }) => hostPatterns(host.toLowerCase())))
  const related: OwnedAddress[] = []
  for (const service of view.services()) {
    if (service.id === id) continue
    for (const address of cachedAddresses(view, service)) {
      const route = address.proxied?.route
      if (route === undefined || hosts.has(route.host.toLowerCase())) related.push(address)
    }
  }
  return related
}

export function isServed({ state }: OwnedAddress): boolean {
  return state === 'serving' || state === 'held'
}

/** Two services may bind their tasks to the same port: the scheduler keeps them on different nodes. */
export function addressesClash(a: ServiceAddress, b: ServiceAddress): boolean {
  if (a.claim === undefined || b.claim === undefined) return a.claim === b.claim && a.key === b.key
  return (a.proxied ?? b.proxied) !== undefined && portsCollide(a.claim, b.claim)
}

export function isInStackOf({ spec, namespace }: Service, { labels, task }: ResolvedServiceSpec): boolean {
  return labels[stackLabel] !== undefined && labels[stackLabel] === spec.labels?.[stackLabel] && namespace === task.namespace
}

export function routesAmong(addresses: readonly OwnedAddress[]): readonly (ResolvedRoute & { readonly service: Service })[] {
  return addresses.flatMap(({ proxied, service }) => (proxied?.route ? { ...proxied.route, service } : []))
}

/** The routes that would lose requests to a new route: the one that has its path, and longer paths of less specific hosts. */
export function displacedBy<Entry extends ResolvedRoute>(
  index: RouteIndex<Entry>,
  { host, path }: ResolvedRoute,
): readonly Entry[] {
  const below = index.ofHost(host).filter((each) => each.host !== host && isBelow(each.path, path))
  const found = [path, ...below.map((each) => each.path)].flatMap((each) => index.find(host, each) ?? [])
  return [...new Set(found)].filter((each) => each.host !== host || each === index.find(host, path))
}

/** The addresses that the service waits for. */
export function pendingSwitches(view: Services, service: Service): readonly PendingSwitch[] {
  if (service.served?.waiting === undefined) return []
  const own = ownedAddresses(view, service)
  const others = addressesOfOtherServices(view, service.id).filter(isServed)
  // `from` is the address that gets the requests meanwhile: the same one, or a wider route.
  return service.served.waiting.flatMap(({ address, from }) => {
    const wanted = own.find(({ key }) => key === address)
    const rivals = others.filter((other) => wanted !== undefined && addressesClash(wanted, other))
    const owner = rivals[0] ?? others.find(({ key, claim }) => key === from && claim === undefined)
    return owner ? { address, owner: owner.service, isContested: rivals.some(({ state }) => state === 'serving') } : []
  })
}
