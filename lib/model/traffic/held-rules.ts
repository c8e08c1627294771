/**
 * Combines the access rules of HTTP routes whose requests reach the same tasks for a time. While tasks of an earlier version
 * still serve, that version's rules are "held", so that its protected pages stay protected. A route is "guarded" if it has an IP
 * allow or deny list, or authentication. `RouteIndex.find` gives the route that would serve a request: the most specific host,
 * and then the longest path.
 */
import { isDeepStrictEqual } from 'node:util'
import { hostPatterns, type ResolvedRoute, RouteIndex, routeKey } from './http-route.js'
import { guardsOf } from './route-guards.js'
import { hasLogin, isGuarded, type RouteOptions } from './route-options.js'

/** The routes with the rules that an earlier version had for the same requests. A rule that both have keeps its present value. */
export function withHeldRules(routes: readonly ResolvedRoute[], earlier: readonly ResolvedRoute[]): readonly ResolvedRoute[] {
  if (!earlier.some(isGuarded)) return routes
  const old = [...earlier, ...possiblyRenamedRoutes(routes, earlier)]
  const [present, before] = [new RouteIndex(routes), new RouteIndex(old)]
  const hosts = [...new Set(routes.map(({ host }) => host))]
  // Each host and path that was guarded, including the present hosts that an old wildcard covered.
  const locations = old
    .filter(isGuarded)
    .flatMap(({ host, path }) =>
      [host, ...hosts.filter((each) => hostPatterns(each).includes(host))].map((each) => ({ host: each, path })),
    )
  const result = new Map(routes.map((route) => [routeKey(route), route]))
  for (const { host, path } of [...routes, ...locations]) {
    const [now, was] = [present.find(host, path), before.find(host, path)]
    if (now === undefined || was === undefined || !isGuarded(was)) continue
    const isSameLocation = now.host === host && now.path === path
    // Authentication on a broader route does not replace that of this path, because it may admit more users.
    const rules = isSameLocation ? { ...rulesOf(was), ...rulesOf(now) } : { ...rulesOf(now), ...rulesOf(was) }
    if (isDeepStrictEqual(rules, rulesOf(now))) continue
    const { tls: _tls, ...settings } = isSameLocation ? now : was
    // If the old route asked for credentials and redirected to HTTPS, keep the redirect and its certificate.
    const staysSecure = hasLogin(was) && before.redirects(host, was)
    const tls =
      (now.host === host && now.tls) || (staysSecure && before.ofHost(host).find((each) => each.host === host && each.tls)?.tls)
    result.set(host + path, {
      ...settings,
      ...rules,
      host,
      path,
      portIndex: now.portIndex,
      ...(tls && { tls }),
      ...(staysSecure && { redirect: true }),
    })
  }
  return [...result.values()]
}

/**
 * Copies removed routes to the host and path of each new route. A new route may be a renamed protected route, and then leads to
 * the same pages of the old tasks.
 */
function possiblyRenamedRoutes(routes: readonly ResolvedRoute[], earlier: readonly ResolvedRoute[]): readonly ResolvedRoute[] {
  const [present, before] = [new RouteIndex(routes), new RouteIndex(earlier)]
  const gone = earlier.filter(({ host, path }) => present.find(host, path) === undefined)
  return routes
    .filter(({ host, path }) => before.find(host, path) === undefined)
    .flatMap(({ host, path: prefix, stripPath }) =>
      gone.map(({ tls: _tls, ...route }) => {
        const below = stripPath && prefix !== '/' ? prefix + route.path.replace(/\/$/, '') : route.path
        return { ...route, host, path: route.stripPath ? prefix : below }
      }),
    )
    .sort((a, b) => Number(isGuarded(b)) - Number(isGuarded(a)))
}

/** Undefined if one route cannot have the rules of both, as with two lists of users. */
export function rulesOfBoth(one: ResolvedRoute, other: ResolvedRoute): RouteOptions | undefined {
  const differ = (rule: keyof RouteOptions) => one[rule] && other[rule] && !isDeepStrictEqual(one[rule], other[rule])
  if (differ('allow') || differ('basicAuth') || differ('forwardAuth')) return undefined
  return { ...rulesOf(one), ...rulesOf(other), ...(one.deny && other.deny && { deny: [...one.deny, ...other.deny] }) }
}

export function rulesOf(route: ResolvedRoute): RouteOptions {
  return Object.fromEntries(guardsOf(route).map((rule) => [rule, route[rule]]))
}
