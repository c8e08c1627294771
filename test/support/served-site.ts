/**
 * Predicts how a proxy would route a request after the store's latest commit, without any network. It uses the real route index,
 * access rules and catalog (the services and tasks that the leader sends to nodes).
 */
import { CatalogSource } from '../../lib/control/dispatcher/catalog-source.js'
import { emptyCatalog } from '../../lib/model/traffic/catalog.js'
import { RouteIndex, withoutPrefix } from '../../lib/model/traffic/http-route.js'
import type { Store } from '../../lib/protocol/store/store.js'
import { Catalog } from '../../lib/runtime/discovery/index.js'
import { accessRulesFor } from '../../lib/runtime/ingress/proxy/http/options/other-spellings.js'
import { upstreamOf, upstreamOfVersion } from '../../lib/runtime/ingress/proxy/http/versions.js'

export class ServedSite {
  readonly catalog = new Catalog()

  /** `committed` is called after each change to the store, once the catalog reflects it. */
  constructor(store: Pick<Store, 'view' | 'onChange'>, committed?: () => void) {
    // A secret's name stands for its value.
    const source = new CatalogSource((id) => Buffer.from(store.view().secret(id)?.name ?? ''))
    const next = source.reader()
    source.begin(store.view())
    this.catalog.apply(next() ?? emptyCatalog)
    store.onChange((changes) => {
      source.apply(store.view(), changes)
      const update = next()
      if (update !== undefined) this.catalog.apply(update)
      committed?.()
    })
  }

  /** The route for a request, with its access rules, HTTPS redirect and certificate. Undefined if no route matches. */
  request(host: string, path: string) {
    const index = new RouteIndex(
      this.catalog.services().flatMap((service) => service.routes?.map((route) => ({ ...route, service })) ?? []),
    )
    const route = index.find(host, path)
    if (route === undefined) return undefined
    const { service } = route
    const certificates = index
      .ofHost(host)
      .flatMap((each) => each.service.certificates?.filter(({ hosts }) => hosts.includes(each.host)) ?? [])
    return {
      route,
      service,
      rules: accessRulesFor(service.routes ?? [], { host, path }),
      redirects: index.redirects(host, route),
      certificate: certificates[0]?.pem,
      /** Each task that may get the request, with the path that it would see. */
      deliveries: this.catalog.ready(service.id).map((task) => {
        // During a rollout, each task's own version of the route decides which path prefix is stripped.
        const { prefix } = upstreamOfVersion(service, task.version, { host, path }) ?? upstreamOf(route, service.ports)
        return { task, path: withoutPrefix(path, prefix) }
      }),
    }
  }
}
