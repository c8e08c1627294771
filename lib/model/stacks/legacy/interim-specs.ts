/**
 * Computes the temporary specs of a handover below the capability `servedRoutes`, where only one service may declare an address.
 * `./interim-steps` plans the steps that write them.
 */

import { resolveServiceSpec } from '../../spec/resolve-service.js'
import type { ServiceSpec } from '../../spec/service.js'
import {
  awaitedRoutesLabel,
  claimsConflict,
  claimsOf,
  plusRoutes,
  routedIndexesOf,
  routesWanted,
  type ServiceClaims,
  withoutClaimed,
} from '../../traffic/handover.js'
import { exposesGuardedRoute, guardPlaceholderRoute } from '../../traffic/route-guards.js'
import type { FoundService } from '../release-run.js'

/** The holder's spec without the addresses that other services want, or undefined if it has none of them. */
export function specAfterYielding(
  current: Pick<FoundService, 'spec' | 'ports'> | undefined,
  others: readonly ServiceClaims[],
  { keepsRoutes = false } = {},
): ServiceSpec | undefined {
  const wanted = others.map((claims) => (keepsRoutes ? { ...claims, routes: [] } : claims))
  const claimed = current && claimsOf(current.spec, current.ports)
  return claimed && wanted.some((claims) => claimsConflict(claimed, claims)) ? withoutClaimed(current.spec, wanted) : undefined
}

/** Like `withoutClaimed`, for the service that will take over. It must accept connections before it gets a route. */
export function specBeforeHandover(spec: ServiceSpec, holders: readonly ServiceClaims[]): ServiceSpec {
  const awaited = routesWanted(spec, holders)
  const own = spec.routes?.filter((route) => !awaited.includes(route))
  // Until a guarded route arrives, a placeholder route keeps this service's broader routes from serving variants of its path,
  // such as `/ADMIN`, without the guards.
  const standIns = awaited
    .filter((route) => exposesGuardedRoute([route], own))
    .map((route) => guardPlaceholderRoute(route, spec.name))
  const interim = withoutClaimed(plusRoutes(spec, standIns), holders)
  const indexes = routedIndexesOf(resolveServiceSpec(spec).resolved)
  if (indexes.length === 0 || awaited.length === 0) return interim
  return { ...interim, labels: { ...spec.labels, [awaitedRoutesLabel]: indexes.join() } }
}
