/**
 * Keeps nodes below the capability `routeOptions` from serving a guarded route (one with an access rule, such as a login)
 * unprotected. They ignore route options, so the leader sends such a route in a field that they do not know. In its place they
 * get a stand-in: a service without tasks, for which they respond with 503. Without the stand-in, a broader route would receive
 * the requests.
 *
 * All nodes get the same catalog, so this runs at every feature level.
 */
import type { CatalogService } from '../../../model/traffic/catalog.js'
import { type ResolvedRoute, sharesHost } from '../../../model/traffic/http-route.js'
import { isGuarded } from '../../../model/traffic/route-options.js'

export function standInId(service: string): string {
  return `${service}-guarded`
}

/** Returns the service's entry as it is sent to the nodes, and its stand-in if it needs one. */
export function withGuardsHidden(entry: CatalogService): readonly [CatalogService, CatalogService?] {
  const { routes = [], certificates = [] } = entry
  const guarded = routes.filter((route) => isGuarded(route) || (route.redirectTo ?? route.requestHeaders) !== undefined)
  if (guarded.length === 0) return [entry]
  // Hide the host's other routes too, because a different spelling of a guarded path could match one of them.
  const isClosed = (route: ResolvedRoute): boolean => guarded.some(({ host }) => sharesHost(host, route.host))
  const id = standInId(entry.id)
  return [
    { ...entry, routes: routes.filter((route) => !isClosed(route)), guarded: { routes } },
    {
      id,
      name: id,
      isStandIn: true,
      networks: [],
      ports: [{ protocol: 'tcp', mode: 'ingress' }],
      routes: routes.filter(isClosed).map(({ host, path, tls, redirect }) => ({
        host,
        path,
        portIndex: 0,
        ...(tls && { tls }),
        ...(redirect !== undefined && { redirect }),
      })),
      certificates,
    },
  ]
}
