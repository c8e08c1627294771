/**
 * Keeps nodes of earlier releases from serving a route without its guard. They ignore options, so such a route travels in a field
 * that they do not know. In its place they get a service without tasks, and answer 503. Without that stand-in, a wider route would
 * take the requests. Pure.
 */
import type { CatalogService } from '../../model/traffic/catalog.js'
import { type ResolvedRoute, sharesHost } from '../../model/traffic/http-route.js'
import { isGuarded } from '../../model/traffic/route-options.js'

export function standInId(service: string): string {
  return `${service}-guarded`
}

/** The service's entry as it travels, and its stand-in if it needs one. */
export function withGuardsHidden(entry: CatalogService): readonly [CatalogService, CatalogService?] {
  const { routes = [], certificates = [] } = entry
  const guarded = routes.filter((route) => isGuarded(route) || (route.redirectTo ?? route.requestHeaders) !== undefined)
  if (guarded.length === 0) return [entry]
  // Another spelling of a guarded path leads to an open route of the same host.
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
