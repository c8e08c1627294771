/**
 * Builds each HTTP route's middleware chain from its options, such as authentication, rate limits and compression. The proxy runs
 * these steps on every request before it forwards it, and stops at the first step that responds. Their order is fixed here. A
 * route without options gets no steps of its own.
 */
import type { CatalogService } from '../../../../../model/traffic/catalog.js'
import type { ResolvedRoute } from '../../../../../model/traffic/http-route.js'
import type { ProxyContext } from '../../context.js'
import type { RouteStep } from '../request-context.js'
import { addressLists } from './address-lists.js'
import { basicAuth } from './basic-auth.js'
import { compress } from './compress.js'
import { cors } from './cors.js'
import { forwardAuth } from './forward-auth.js'
import { responseHeaders } from './headers.js'
import { otherSpellings } from './other-spellings.js'
import { preferLocal } from './prefer-local.js'
import type { RateLimits } from './rate-limit.js'
import { redirect } from './redirect.js'
import { sticky } from './sticky.js'
import { timeouts } from './timeouts.js'

/**
 * Caches the steps, and with them the passwords that they have checked. A service's catalog object is replaced whenever the
 * service changes.
 */
const stepsByService = new WeakMap<CatalogService, readonly (readonly RouteStep[])[]>()

/** One list of steps for each of the service's routes, in the same order. */
export function stepsOf(
  service: CatalogService,
  context: Pick<ProxyContext, 'catalog' | 'dialer'>,
  rateLimits: RateLimits,
): readonly (readonly RouteStep[])[] {
  const known = stepsByService.get(service)
  if (known !== undefined) return known
  const guarded = (service.routes ?? []).map((route: ResolvedRoute) => {
    const addresses = addressLists(route)
    const limit = rateLimits.stepOf(route, service)
    const logins = [basicAuth(route, service), forwardAuth(route, service, context)]
    return { route, addresses, limit, logins, guards: [addresses, limit, ...logins].filter((step) => step !== undefined) }
  })
  // `otherSpellings` also runs another route's `guards` on a path that a server could read as that route's, such as `/ADMIN` for
  // `/admin`.
  const steps = guarded.map(({ route, addresses, limit, logins }) =>
    [
      responseHeaders(route), // first, so that refusals and redirects have them too
      addresses,
      redirect(route),
      cors(route), // a browser sends no credentials with a preflight
      // before authentication, whose checks are costly
      limit,
      ...logins,
      otherSpellings(route, guarded),
      sticky(route, service, context.catalog),
      preferLocal(route),
      compress(route),
      timeouts(route),
    ].filter((step) => step !== undefined),
  )
  stepsByService.set(service, steps)
  return steps
}
