/**
 * Prevents clients from bypassing a route's access rules (its guards) by spelling the path differently. If `/admin` is protected
 * and `/` is open, then `/ADMIN`, `//admin` and `/admin;x` match the route `/`, yet many servers read them as `/admin`. So a
 * route also runs the access rules of its service's other routes for such paths.
 */
import { hostPatterns, type ResolvedRoute, RouteIndex, sharesHost } from '../../../../../model/traffic/http-route.js'
import { guardsOf } from '../../../../../model/traffic/route-guards.js'
import { hasLogin, isGuarded } from '../../../../../model/traffic/route-options.js'
import type { RouteStep } from '../request-context.js'
import { replaceHeader } from './headers.js'

interface Guarded {
  readonly route: ResolvedRoute
  readonly guards: readonly RouteStep[]
}

/** Some frameworks take the path from these headers. */
const pathHeaders = ['X-Original-URL', 'X-Rewrite-URL']
/** Each server on the way may decode the path once. */
const decodingsMax = 3

export function otherSpellings(own: ResolvedRoute, all: readonly Guarded[]): RouteStep | undefined {
  const others = all
    .filter(({ route, guards }) => route !== own && guards.length > 0 && sharesHost(route.host, own.host))
    .map((each) => ({ ...each, prefix: loosePath(each.route.path) ?? '' }))
  if (others.length === 0) return undefined
  const ownPrefix = loosePath(own.path) ?? ''
  return async (request) => {
    for (const name of pathHeaders) replaceHeader(request.headers, name, [])
    const [path, hosts] = [loosePath(request.target.path), hostPatterns(request.target.host)]
    for (const { route, guards, prefix } of others) {
      if (!mayMean(path, ownPrefix, prefix, route) || !hosts.includes(route.host)) continue
      // The protected route redirects to HTTPS, so do not ask for its credentials over plain HTTP.
      if (route.redirect && route.tls && hasLogin(route) && request.client.scheme === 'http')
        return request.respond(403, { cause: `authentication for ${route.path} needs HTTPS`, body: 'this path needs HTTPS\n' })
      for (const guard of guards) {
        await guard(request)
        if (request.hasResponse || request.isClosed) return
      }
    }
  }
}

/** The names of the access rules that a request must pass at a service with these routes. */
export function accessRulesFor(
  routes: readonly ResolvedRoute[],
  { host, path }: Pick<ResolvedRoute, 'host' | 'path'>,
): readonly string[] {
  const own = new RouteIndex(routes).find(host, path)
  if (own === undefined) return []
  const applies = (route: ResolvedRoute): boolean =>
    hostPatterns(host).includes(route.host) &&
    mayMean(loosePath(path), loosePath(own.path) ?? '', loosePath(route.path) ?? '', route)
  return routes.filter((route) => isGuarded(route) && (route === own || applies(route))).flatMap(guardsOf)
}

/**
 * Whether the normalised path may refer to the protected `route`. Only a prefix longer than the matched route's counts, because
 * an open route below a protected one is open on purpose.
 */
function mayMean(path: string | undefined, ownPrefix: string, prefix: string, route: ResolvedRoute): boolean {
  return path === undefined || (prefix.length > ownPrefix.length && begins(path, prefix, route))
}

/** `/admin.json` counts as `/admin`, but `/administrator` does not, unless the route sets `guardPrefix`. */
function begins(path: string, prefix: string, { guardPrefix }: ResolvedRoute): boolean {
  return path.startsWith(prefix) && (guardPrefix === true || !/[-\w]/.test(path.charAt(prefix.length)))
}

/** The path as the most lenient server reads it, without a final slash. Undefined if it may lead anywhere. */
export function loosePath(path: string): string | undefined {
  let text = path
  for (let round = 0; /%[\da-f]{2}/i.test(text); round++) {
    if (round === decodingsMax) return undefined
    text = text.replace(/%([\da-f]{2})/gi, (_escape, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
  }
  const folded = Buffer.from(text, 'latin1').toString().normalize('NFKC').toUpperCase().toLowerCase()
  const segments = folded.split(/[/\\]/).map((segment) => (segment.split(';')[0] ?? '').trim())
  if (segments.some((segment) => segment === '.' || segment === '..')) return undefined
  return segments.map((segment) => segment && `/${segment}`).join('')
}
