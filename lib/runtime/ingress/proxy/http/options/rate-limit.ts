/** Refuses clients that send too many requests. Behind a trusted proxy, a client has the address which the proxy reports. */

import { namespaceOf } from '../../../../../model/tenants/namespace.js'
import type { CatalogService } from '../../../../../model/traffic/catalog.js'
import { type ResolvedRoute, routeKey } from '../../../../../model/traffic/http-route.js'
import { resolveRateLimit } from '../../../../../model/traffic/route-options.js'
import type { IngressCounters } from '../../counters.js'
import type { RouteStep } from '../request-context.js'
import { clientOf, RateBuckets } from './rate-buckets.js'

/**
 * Keeps the token buckets of all routes. They cannot live in a route's middleware (its steps), which is rebuilt whenever the
 * service changes.
 */
export class RateLimits {
  readonly #counters: IngressCounters
  readonly #buckets = new Map<string, RateBuckets>()

  constructor(counters: IngressCounters) {
    this.#counters = counters
  }

  /** Forgets the limits that these services do not have. */
  keepOnly(services: readonly CatalogService[]): void {
    if (this.#buckets.size === 0) return
    const keys = new Set(services.flatMap((service) => service.routes?.map((route) => keyOf(route, service))))
    for (const key of this.#buckets.keys()) if (!keys.has(key)) this.#buckets.delete(key)
  }

  stepOf(route: ResolvedRoute, service: CatalogService): RouteStep | undefined {
    if (route.rateLimit === undefined) return undefined
    const key = keyOf(route, service)
    const buckets = this.#buckets.get(key) ?? new RateBuckets(resolveRateLimit(route.rateLimit))
    this.#buckets.set(key, buckets)
    return (request) => {
      const waitMs = Math.ceil(buckets.take(clientOf(request.client.address), performance.now()))
      if (waitMs === 0) return
      const seconds = Math.ceil(waitMs / 1000)
      this.#counters.add('limited_requests')
      // A hook, because the response to a gRPC call leaves the given headers out.
      request.onResponse(({ headers }) => {
        headers.push('Retry-After', String(seconds))
        if (request.isGrpc) headers.push('grpc-retry-pushback-ms', String(waitMs))
        if (route.cors !== undefined) headers.push('Access-Control-Expose-Headers', 'Retry-After')
      })
      request.respond(429, {
        cause: "the client exceeds the route's rate limit",
        body: `too many requests; try again in ${seconds} s\n`,
      })
    }
  }
}

/** Without the service, so that the counts follow a route to a renamed service. */
function keyOf(route: ResolvedRoute, service: CatalogService): string {
  return JSON.stringify([namespaceOf(service), routeKey(route), route.rateLimit && resolveRateLimit(route.rateLimit)])
}
