/**
 * Builds the HTTP route fields of the catalog, which the leader sends to every node's proxy. Usually a service's routes come
 * straight from its spec. While a route is changing, as during a rollout, the served routes are recomputed for all services that
 * share its host.
 */

import { isDeepStrictEqual } from 'node:util'
import type { ResolvedServiceSpec, Service } from '../../model/spec/service.js'
import type { Task } from '../../model/tasks/task.js'
import type { CatalogService, CatalogVersion, UpstreamRoute } from '../../model/traffic/catalog.js'
import { hostPatterns, type ResolvedRoute, routeKey } from '../../model/traffic/http-route.js'
import { type EarlierVersion, earlierVersions, liveVersions } from '../../protocol/store/resources/service/earlier-versions.js'
import { routesOf } from '../../protocol/store/resources/service/http-routes.js'
import {
  type ServedRoute,
  type ServedSpec,
  servedPemOf,
  servedRoutes,
  servedSpecOf,
} from '../../protocol/store/resources/service/served-routes.js'
import type { StoreView } from '../../protocol/store/view.js'
import type { OpenSecret } from './assignments.js'

/** All keys are service ids. */
export class RouteEntries {
  /** For each service with routes, the spec versions that were still in use when it was last read. */
  readonly #live = new Map<string, string>()
  /** The earlier versions that proxies must tell from the current one. */
  readonly #earlier = new Map<string, readonly EarlierVersion[]>()
  /** The hosts on which a service makes the served routes differ from the declared ones. */
  readonly #changing = new Map<string, readonly string[]>()
  #served = new Map<string, ServedRoute[]>()

  /** Takes the services whose records or tasks have changed. Returns those whose entries must be read again. */
  update(view: StoreView, written: Iterable<string>, withChangedTasks: Iterable<string> = []): ReadonlySet<string> {
    const due = new Set(written)
    for (const id of withChangedTasks) {
      const service = this.#live.has(id) ? view.service(id) : undefined
      if (service !== undefined && this.#live.get(id) !== liveVersions(view, service).join()) due.add(id)
    }
    if (due.size === 0) return due
    for (const id of due) this.#read(view, id)
    const before = this.#served
    this.#served = this.#servedOnChangingHosts(view)
    for (const id of [...before.keys(), ...this.#served.keys()])
      if (!due.has(id) && !isDeepStrictEqual(before.get(id), this.#served.get(id))) due.add(id)
    return due
  }

  /** The service's routes and ports, with the decrypted TLS certificates and basic-auth user lists that the routes need. */
  entryOf(
    view: StoreView,
    service: Service,
    open: OpenSecret,
  ): Pick<CatalogService, 'ports' | 'routes' | 'versions' | 'certificates' | 'users'> {
    const own = servedSpecOf(view, service)
    const routes: readonly ServedRoute[] = this.#served.get(service.id) ?? own.routes.map((route) => ({ ...route, service }))
    if (routes.length === 0) return { ports: own.ports }
    const hostsByPem = new Map<string, readonly string[]>()
    for (const route of routes) {
      const pem = servedPemOf(view, route, open)
      if (pem !== undefined) hostsByPem.set(pem, [...(hostsByPem.get(pem) ?? []), route.host])
    }
    const users = [...new Set(routes.flatMap(({ basicAuth }) => basicAuth?.secret ?? []))].map((secret) => {
      const found = view.secretByName(secret, service.namespace)
      return { secret, text: new TextDecoder().decode(found && open(found.id)) }
    })
    const earlier = this.#earlier.get(service.id)?.map((each) => versionEntryOf(service, own, each))
    return {
      ports: own.ports,
      routes: routes.map(({ service: _service, certificate: _certificate, isClosed: _isClosed, ...route }) => route),
      ...(earlier && { versions: [{ ports: own.ports, routes: own.routes.map(upstreamOf) }, ...earlier] }),
      certificates: [...hostsByPem].map(([pem, hosts]) => ({ pem, hosts })),
      ...(users.length > 0 && { users }),
    }
  }

  /**
   * The earlier spec version whose routes and ports apply to this task, if proxies must treat it differently from the current
   * one.
   */
  versionOf({ service, specVersion }: Task): number | undefined {
    return this.#earlier.get(service)?.find(({ taskVersions }) => taskVersions.includes(specVersion))?.version
  }

  #read(view: StoreView, id: string): void {
    for (const each of [this.#live, this.#earlier, this.#changing]) each.delete(id)
    const service = view.service(id)
    const spec = service && view.spec(id, service.specVersion)
    if (service === undefined || spec === undefined || (spec.routes ?? service.served) === undefined) return
    const [earlier, routes] = [earlierVersions(view, service), routesOf(view, service)]
    const facing = (each: ResolvedServiceSpec) => [each.routes, each.task.ports]
    const differs = earlier.some((each) => !isDeepStrictEqual(facing(each.spec), facing(spec)))
    this.#live.set(id, liveVersions(view, service).join())
    if (differs || (earlier.length > 0 && routes.some(({ assets }) => assets))) this.#earlier.set(id, earlier)
    if (differs || service.served !== undefined)
      this.#changing.set(
        id,
        routes.map(({ host }) => host),
      )
  }

  #servedOnChangingHosts(view: StoreView): Map<string, ServedRoute[]> {
    const hosts = new Set([...this.#changing.values()].flat())
    if (hosts.size === 0) return new Map()
    // Wildcards overlap with other hosts, so hosts are matched in both directions.
    const wider = new Set([...hosts].flatMap(hostPatterns))
    const isAffected = ({ host }: ResolvedRoute) => wider.has(host) || hostPatterns(host).some((each) => hosts.has(each))
    const services = [...view.services()].filter((service) => routesOf(view, service).some(isAffected))
    const served = new Map(services.map(({ id }): [string, ServedRoute[]] => [id, []]))
    for (const route of servedRoutes(view, services)) served.get(route.service.id)?.push(route)
    return served
  }
}

/**
 * The routes and ports that an earlier version's tasks expect. `lasting` lists the settings that were changed without a new
 * version. They apply to the old tasks too, as they would after a rollback.
 */
function versionEntryOf({ lasting = [] }: Service, current: ServedSpec, { version, spec }: EarlierVersion): CatalogVersion {
  const routes = new Map(spec.routes?.map((route) => [routeKey(route), route]))
  for (const {
    path: [field, key = '', option],
    specVersion,
    madeVersion,
  } of lasting) {
    if (field !== 'routes' || specVersion <= version || madeVersion) continue
    const [was, now] = [routes.get(key), current.routes.find((route) => routeKey(route) === key)]
    if (now === undefined) routes.delete(key)
    else if (was !== undefined && option !== undefined) routes.set(key, { ...was, [option]: now[option as keyof ResolvedRoute] })
    else if (spec.ports?.[now.portIndex] !== undefined) routes.set(key, now)
  }
  return { version, ports: spec.ports ?? [], routes: [...routes.values()].map(upstreamOf) }
}

function upstreamOf({ host, path, portIndex, stripPath, h2c, requestHeaders }: ResolvedRoute): UpstreamRoute {
  return {
    host,
    path,
    portIndex,
    ...(stripPath && { stripPath }),
    ...(h2c && { h2c }),
    ...(requestHeaders && { requestHeaders }),
  }
}
