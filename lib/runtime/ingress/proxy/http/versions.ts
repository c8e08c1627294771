/**
 * During a rollout, tasks of several versions of a service run at once. Each must get requests with the port, path and headers
 * that its own version's routes specify. These functions look up those settings for the proxy. Pure.
 */
import type { CatalogService, CatalogVersion, UpstreamRoute } from '../../../../model/traffic/catalog.js'
import { isBelow, RouteIndex } from '../../../../model/traffic/http-route.js'
import type { ResolvedPort } from '../../../../model/traffic/port.js'
import type { RouteOptions } from '../../../../model/traffic/route-options.js'
import { type Balancer, type Catalog, type PortRef, portRefOf } from '../../../discovery/index.js'

/** How a request is sent to a task. */
export interface Upstream extends UpstreamRoute {
  readonly port: PortRef
  /** What is removed from the request's path. */
  readonly prefix: string
}

interface HostAndPath {
  readonly host: string
  readonly path: string
}

const indexes = new WeakMap<CatalogVersion, RouteIndex<Upstream>>()

export function upstreamOf(route: UpstreamRoute, ports: readonly ResolvedPort[]): Upstream {
  const prefix = route.stripPath && route.path !== '/' ? route.path : ''
  return { ...route, port: portRefOf(ports[route.portIndex] as ResolvedPort, ports), prefix }
}

/**
 * The settings of one version for this request; an undefined `version` is the current one. Returns undefined if the version has
 * none of its own. The matched route's settings apply then.
 */
export function upstreamOfVersion(
  { versions }: CatalogService,
  version: number | undefined,
  { host, path }: HostAndPath,
): Upstream | undefined {
  const found = versions?.find((each) => each.version === version)
  if (found === undefined) return undefined
  const index = indexes.get(found) ?? new RouteIndex(found.routes.map((route) => upstreamOf(route, found.ports)))
  indexes.set(found, index)
  return index.find(host, path)
}

/** Whether the path lies below the route's `assets` prefix. After a 404 for such a file, the proxy tries another version. */
export function isAsset({ assets }: Pick<RouteOptions, 'assets'>, { path }: HostAndPath): boolean {
  return assets !== undefined && isBelow(path, assets.replace(/(?<=.)\/$/, ''))
}

/**
 * The id of a ready task of another version. Canaries (tasks that try a new version) are left out if their share of the traffic
 * is 0, or their version has failed or was superseded.
 */
export function taskOfOtherVersion(
  { catalog, balancer }: { readonly catalog: Catalog; readonly balancer: Balancer },
  { service, version }: { readonly service: string; readonly version?: number | undefined },
  nowMs: number,
): string | undefined {
  const unsuited = catalog.ready(service).filter((task) => task.version === version || task.canary === 'abandoned')
  return balancer.pick({ service }, nowMs, new Set(unsuited.map(({ id }) => id)))?.id
}
