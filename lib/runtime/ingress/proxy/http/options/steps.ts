/** Turns the options of a service's routes into steps, in their fixed order. A route without options gets none. */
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

/** A service's entry is replaced when it changes. Until then its steps stay, with the passwords that they have checked. */
const made = new WeakMap<CatalogService, readonly (readonly RouteStep[])[]>()

/** In the order of the service's routes. */
export function stepsOf(
  service: CatalogService,
  context: Pick<ProxyContext, 'catalog' | 'dialer'>,
  rateLimits: RateLimits,
): readonly (readonly RouteStep[])[] {
  const known = made.get(service)
  if (known !== undefined) return known
  const guarded = (service.routes ?? []).map((route: ResolvedRoute) => {
    const addresses = addressLists(route)
    const limit = rateLimits.stepOf(route, service)
    const logins = [basicAuth(route, service), forwardAuth(route, service, context)]
    return { route, addresses, limit, logins, guards: [addresses, limit, ...logins].filter((step) => step !== undefined) }
  })
  const steps = guarded.map(({ route, addresses, limit, logins }) =>
    [
      responseHeaders(route), // first, so that refusals and redirects have them too
      addresses,
      redirect(route),
      cors(route), // a browser sends no credentials with a preflight
      limit, // before the logins, whose checks are costly
      ...logins,
      otherSpellings(route, guarded),
      sticky(route, service, context.catalog),
      preferLocal(route),
      compress(route),
      timeouts(route),
    ].filter((step) => step !== undefined),
  )
  made.set(service, steps)
  return steps
}
