/**
 * Computes the HTTP routes and ports that the leader sends to the proxies. They differ from the specs during a rollout, and while
 * a route is "pending": declared by one service, but still served by another. The access rules of pending routes and of old tasks
 * are added, so that no request bypasses them in the meantime.
 *
 * Each rule becomes an ordinary route of the service that gets the requests, so older proxies enforce it too. Applying commands
 * does not depend on this. Pure.
 */

import type { Service } from '../../../../model/spec/service.js'
import { stackLabel } from '../../../../model/stacks/stack-label.js'
import { rulesOf, rulesOfBoth, withHeldRules } from '../../../../model/traffic/held-rules.js'
import { hostPatterns, isBelow, type ResolvedRoute, RouteIndex, routeKey } from '../../../../model/traffic/http-route.js'
import type { ResolvedPort } from '../../../../model/traffic/port.js'
import { guardPlaceholderRoute } from '../../../../model/traffic/route-guards.js'
import { hasLogin, isGuarded } from '../../../../model/traffic/route-options.js'
import type { StoreView } from '../../view.js'
import { earlierVersions } from './earlier-versions.js'
import { type OwnedRoute, pemOf } from './http-routes.js'
import { displacedBy, isServed, ownedAddresses, routesAmong } from './served-addresses.js'

export interface ServedRoute extends OwnedRoute {
  /** The route responds 503, because it cannot apply the access rules of a pending route. */
  readonly isClosed?: true
  /** Set if the certificate is not the one that `tls` names in the service's namespace. */
  readonly certificate?: Pick<ResolvedRoute, 'host' | 'tls'> & { readonly namespace: string | undefined }
}

/** The routes and ports that one service serves, before other access rules are added. A route's `portIndex` refers to `ports`. */
export interface ServedSpec {
  readonly routes: readonly ResolvedRoute[]
  readonly ports: readonly ResolvedPort[]
}

/**
 * No secret can have this name, so basic authentication with it has no users. Proxies then respond 503, also for alternative
 * spellings of the path.
 */
const closedSecret = '(pending route)'

/**
 * The declared routes and ports, without those that another service serves, and with those that this service keeps serving until
 * a successor takes over (`held`).
 */
export function servedSpecOf(view: StoreView, service: Service): ServedSpec {
  const { routes: declared = [], ports: declaredPorts = [] } = view.spec(service.id, service.specVersion) ?? {}
  if (service.served === undefined) return { routes: declared, ports: declaredPorts }
  const unserved = new Set(
    ownedAddresses(view, service).flatMap((each) => (isServed(each) ? [] : (each.proxied?.route ?? each.proxied?.port))),
  )
  const routes = declared.filter((route) => !unserved.has(route))
  const ports = declaredPorts.map((port) => (unserved.has(port) ? unpublished(port) : port))
  for (const { route, port } of service.served.held ?? []) {
    if (route === undefined) ports.push(port)
    else {
      // Send a held route to the same task port if the spec still has it, or else to the port of the declared route that covers
      // it. Failing both, add its old port back.
      const same = ports.findIndex(
        ({ name, target, protocol }) => protocol === 'tcp' && name === port.name && target === port.target,
      )
      const portIndex = same >= 0 ? same : new RouteIndex(declared).find(route.host, route.path)?.portIndex
      routes.push({ ...route, portIndex: portIndex ?? ports.push(unpublished(port)) - 1 })
    }
  }
  return { routes, ports }
}

function unpublished({ published: _published, address: _address, proxyProtocol: _header, ...port }: ResolvedPort): ResolvedPort {
  return port
}

/**
 * The proxies' routing table, with access rules and certificates.
 * @param services Must include all services that share a host with the routes of interest.
 */
export function servedRoutes(view: StoreView, services: readonly Service[] = [...view.services()]): readonly ServedRoute[] {
  const own = services
    .map((service) => ({ service, routes: servedSpecOf(view, service).routes }))
    .filter(({ routes }) => routes.length > 0)
  const owners = new RouteIndex(own.flatMap(({ service, routes }) => routes.map((route) => ({ ...route, service }))))
  const table = new Map<string, ServedRoute>()
  for (const { service, routes } of own)
    for (const route of protectedRoutes(view, service, routes)) {
      // If another service has the path, alternative spellings of it still reach this service, and need the access rule.
      const placed = owners.find(route.host, route.path)?.service === service ? route : guardPlaceholderRoute(route, service.id)
      table.set(routeKey(placed), { ...placed, service })
    }

  const changing = services.filter(({ served }) => served !== undefined)
  if (changing.length === 0) return [...table.values()]
  const pending = routesAmong(
    changing.flatMap((service) => ownedAddresses(view, service)).filter(({ state }) => state === 'waiting'),
  )
  const desired = new RouteIndex<ServedRoute>([...pending, ...table.values()])
  // For each pending route with access rules, apply those rules to the routes that get its requests for now. Shorter paths go
  // first.
  for (const route of pending.filter(isGuarded).sort((a, b) => a.path.length - b.path.length))
    for (const serving of displacedBy(new RouteIndex([...table.values()]), route)) {
      const both = standInRoute(serving, route)
      table.set(routeKey(both), both)
    }
  // A host's only route with `tls` may be pending, and its certificate serves the other routes too.
  const certified = new Set([...table.values()].flatMap(({ host, tls }) => (tls ? host : [])))
  const usesPendingCertificate = ({ host }: ServedRoute) =>
    !certified.has(host) && pending.some((each) => each.host === host && each.tls)
  const secured = [...table.values()].map((route) =>
    hasLogin(route) || usesPendingCertificate(route) ? withHttps(route, desired) : route,
  )
  return withInterimCertificates(secured, changing)
}

export function servedPemOf(
  view: StoreView,
  route: ServedRoute,
  open: (id: string) => Uint8Array | undefined,
): string | undefined {
  const { certificate, service } = route
  return certificate ? pemOf(view, certificate, certificate.namespace, open) : pemOf(view, route, service.namespace, open)
}

/** Adds the access rules of the service's old tasks, and of the routes that it declares while another service serves them. */
function protectedRoutes(view: StoreView, service: Service, routes: readonly ResolvedRoute[]): readonly ResolvedRoute[] {
  const declared = service.served && view.spec(service.id, service.specVersion)?.routes
  const index = declared && new RouteIndex(routes)
  const elsewhere = declared?.filter(
    (route) => isGuarded(route) && !routes.includes(route) && index?.find(route.host, route.path),
  )
  return earlierVersions(view, service).reduce<readonly ResolvedRoute[]>(
    (all, { spec }) => withHeldRules(all, spec.routes ?? []),
    [...routes, ...(elsewhere ?? [])],
  )
}

/**
 * A temporary route that sends the requests for `pending` to the service of `serving`, with the access rules of `pending`. It
 * responds 503 if those rules cannot be applied there.
 */
function standInRoute(serving: ServedRoute, pending: OwnedRoute): ServedRoute {
  const { tls, service, portIndex } = serving
  const path = isBelow(serving.path, pending.path) ? serving.path : pending.path
  const location = { host: pending.host, path, ...(tls && { tls, certificate: certificateOf(serving) }) }
  // The names of secrets are local to a namespace, and those of services to a stack.
  const isForeign =
    service.namespace !== pending.service.namespace ||
    (pending.forwardAuth !== undefined && service.spec.labels?.[stackLabel] !== pending.service.spec.labels?.[stackLabel])
  const stripsOtherPrefix = serving.stripPath && serving.path !== '/' && serving.path !== path
  // For the same host and path, the successor's rules replace the old ones, because they are an edit such as a new password.
  // Otherwise both apply.
  const rules = routeKey(serving) === routeKey(pending) ? rulesOf(pending) : rulesOfBoth(serving, pending)
  if (rules === undefined || serving.isClosed || isForeign || stripsOtherPrefix)
    return {
      ...location,
      service,
      portIndex,
      isClosed: true,
      basicAuth: { secret: closedSecret },
      ...(pending.guardPrefix && { guardPrefix: true }),
    }
  return { ...serving, ...rules, ...location, ...(serving.stripPath && serving.path !== path && { stripPath: false }) }
}

/** Gives the route the certificate and the HTTPS redirect that it will have once the pending routes take effect. */
function withHttps(route: ServedRoute, desired: RouteIndex<ServedRoute>): ServedRoute {
  const { host, path } = route
  const source = route.tls ? route : desired.ofHost(host).find(({ tls }) => tls)
  if (source?.tls === undefined) return route
  const redirect = [route, desired.find(host, path) ?? route].some((each) => desired.redirects(host, each))
  return redirect || source.host === host ? { ...route, tls: source.tls, certificate: certificateOf(source), redirect } : route
}

function certificateOf({ certificate, host, tls, service }: ServedRoute): NonNullable<ServedRoute['certificate']> {
  return certificate ?? { host, ...(tls && { tls }), namespace: service.namespace }
}

/**
 * A host keeps its old certificate until ACME has issued the new one. Without one it stays on HTTP, except for routes that
 * require authentication.
 */
function withInterimCertificates(routes: readonly ServedRoute[], services: readonly Service[]): readonly ServedRoute[] {
  const interim = new Map(
    services.flatMap(({ served, namespace }) =>
      (served?.certificates ?? []).map(({ host, source }) => [host, source && { ...source, namespace }] as const),
    ),
  )
  const secure = new Set(routes.flatMap(({ host, tls }) => (tls ? host : [])))
  return routes.map((route) => {
    const host = route.tls ? certificateOf(route).host : hostPatterns(route.host).find((each) => secure.has(each))
    if (host === undefined || !interim.has(host) || typeof route.tls === 'object') return route
    const certificate = interim.get(host)
    if (certificate === undefined) return hasLogin(route) ? route : { ...route, redirect: false }
    return route.tls ? { ...route, certificate } : route
  })
}
