/**
 * Detects when a deploy or a rollback would remove or change a route's guards, in order to warn or to preserve them. A guard is
 * an access rule: `allow`, `deny`, `basicAuth`, `forwardAuth`, `rateLimit` or `guardPrefix`. A "wider" route has a shorter path
 * or a wildcard host, and gets the requests if the specific route is missing.
 */
import { isDeepStrictEqual } from 'node:util'
import type { ServiceSpec } from '../spec/service.js'
import { type Route, RouteIndex, routeKey, shortRoute } from './http-route.js'
import { hasLogin, isGuarded, isRestricted, type RouteOptions } from './route-options.js'

type Guard = keyof RouteOptions

interface GuardChange {
  readonly key: string
  /** The routes that take the requests for `key`. Without a route of its own, that is a wider route of the service. */
  readonly before: Route
  readonly after: Route
  readonly guards: readonly Guard[]
}

/** Warnings about the guards that `now` removes or changes. They name the options, but never their values. */
export function guardWarnings(was: ServiceSpec | undefined, now: ServiceSpec): readonly string[] {
  const changed = guardChanges(was?.routes, now.routes).flatMap(({ key, after, guards }) =>
    guards.map((guard) =>
      guardsOf(after).includes(guard)
        ? `${now.name}: the guard ${guard} of route ${key} changes, and may admit other clients`
        : `${now.name}: the guard ${guard} comes off route ${key}`,
    ),
  )
  const opened = newOpenRoutes(was?.routes, now.routes)
  return [
    ...changed,
    ...opened.map((key) => `${now.name}: route ${key} returns without a guard, and until now every route had one`),
  ]
}

/** For a deploy, which replaces whole specs and so drops what `service update` has added. */
export function droppedGuardWarnings(was: ServiceSpec, now: ServiceSpec): readonly string[] {
  return guardChanges(was.routes, now.routes).flatMap(({ key, before, after, guards }) =>
    guards.flatMap((guard) => {
      if (!guardsOf(after).includes(guard))
        return `${now.name}: this deploy removes ${guard} from route ${key}; to keep it, add it to the route in the stack file`
      // A new password file gives the secret a new name, and a new rate admits nobody else.
      const isRoutine = guard === 'rateLimit' || (guard === 'basicAuth' && firstSecretOf(before) === firstSecretOf(after))
      return isRoutine
        ? []
        : `${now.name}: this deploy changes ${guard} of route ${key}, which may admit other clients; a rule that was set with skein service update stays only if the stack file has it too`
    }),
  )
}

/** The secret's name without the numeric suffix that a later version of it gets. */
function firstSecretOf({ basicAuth }: Route): string | undefined {
  return basicAuth?.secret.replace(/(?:-\d+)+$/, '')
}

/**
 * For a rollback: copies the guards of the `present` routes to `restored`, wherever it serves the same requests.
 * @param source The original spec of the restored version.
 */
export function keepingGuards(present: readonly Route[] | undefined, restored: ServiceSpec, source: ServiceSpec): ServiceSpec {
  const [routes, original] = [byKey(restored), byKey(source)]
  // Routes that exist come first, because a new route copies the wider one that would have taken its requests.
  const changes = guardChanges(present, restored.routes).toSorted((a, b) => Number(routes.has(b.key)) - Number(routes.has(a.key)))
  for (const { key, before, after, guards } of changes) {
    // An open route below a guarded one returns as it was, if the restored version had that guard too.
    const wider = routeKey(before) === key ? undefined : original.get(routeKey(before))
    const added = guards.filter((guard) => !isDeepStrictEqual(before[guard], wider?.[guard]))
    if (added.length === 0) continue
    routes.set(key, {
      // Keep TLS too, so that a preserved password is not sent in clear text.
      ...(before.tls && { tls: before.tls }),
      ...(routes.get(key) ?? narrowed(routes.get(routeKey(after)) ?? after, before)),
      ...Object.fromEntries(added.map((guard) => [guard, before[guard]])),
    })
  }
  // A version has renamed a route of a service that is guarded throughout. The old name must not be a way around the guards.
  for (const key of newOpenRoutes(present, [...routes.values()])) {
    const route = routes.get(key) as Route
    const added = present?.filter((each) => !original.has(routeKey(each))) ?? []
    const renamed = added.find(({ path = '/' }) => path === (route.path ?? '/')) ?? added[0]
    if (renamed) routes.set(key, { ...route, ...Object.fromEntries(guardsOf(renamed).map((guard) => [guard, renamed[guard]])) })
  }
  return routes.size === 0 ? restored : { ...restored, routes: [...routes.values()] }
}

/**
 * For a rollback: a route that it brings back inherits the guards that were since added to a wider route without a new spec
 * version.
 */
export function guardingReturned(present: ServiceSpec, restored: ServiceSpec, source: ServiceSpec): ServiceSpec {
  const existing = byKey(present)
  return keepingGuards(
    restored.routes?.filter((route) => existing.has(routeKey(route))),
    restored,
    source,
  )
}

/**
 * For a route of an operator that a deploy lacks, which was changing the routes from `was` to `now` meanwhile. It must not be a way
 * around the guards that the deploy brings, so in case of doubt it gets them. Returns it with those of its own path, and then a
 * route for each guarded path below it.
 */
export function withNewGuards(added: Route, was: readonly Route[] = [], now: readonly Route[] = []): readonly Route[] {
  const findBefore = routeFinder(was)
  const find = routeFinder(now)
  const own = added.path ?? '/'
  const newGuardsOf = (routes: readonly Route[]): Partial<Route> => {
    const entries = routes.flatMap((route) =>
      guardsOf(route).flatMap((guard) =>
        isDeepStrictEqual(route[guard], findBefore(routeKey(route))?.[guard]) ? [] : [[guard, route[guard]]],
      ),
    )
    // A password must not be sent in clear text.
    const { tls } = (entries.length > 0 && routes.find((route) => hasLogin(route) && route.tls)) || {}
    return { ...Object.fromEntries(entries), ...(tls && { tls }) }
  }
  if (added.redirectTo !== undefined) return [added]
  // With `stripPath`, the paths of two routes do not tell whether they lead to the same pages.
  const ofStripped = newGuardsOf(now.filter(({ stripPath }) => stripPath || added.stripPath))
  const guardsAt = (path: string): Partial<Route> => {
    const onOwnHost = find((added.host ?? '') + path)
    return { ...ofStripped, ...newGuardsOf(onOwnHost ? [onOwnHost] : now.flatMap(({ host = '' }) => find(host + path) ?? [])) }
  }
  const isBelow = (path: string): boolean => path !== own && !added.stripPath && routeFinder([{ path: own }])(path) !== undefined
  const below = [...new Set(now.map(({ path = '/' }) => path).filter(isBelow))]
  return [
    { ...guardsAt(own), ...added },
    ...below.flatMap((path) => (isRestricted(guardsAt(path)) ? { ...narrowed(added, { path }), ...guardsAt(path) } : [])),
  ]
}

/** Whether one of the `remaining` routes would take the requests of a route that is `gone`, without its guards. */
export function exposesGuardedRoute(gone: readonly Route[], remaining: readonly Route[] | undefined): boolean {
  return guardChanges(gone, remaining).some(({ guards }) => guards.length > 0)
}

/**
 * Builds a placeholder, such as `/admin;web`, for a guarded route that another service still owns. A route's guards also cover
 * variants of its path, but only within its own service. The placeholder is such a variant, so it stops this service's open `/`
 * from serving `/ADMIN`.
 */
export function guardPlaceholderRoute<Kind extends Route>(route: Kind, service: string): Kind {
  return { ...route, path: `${route.path?.replace(/\/$/, '') || '/'};${service}` }
}

function byKey({ routes }: ServiceSpec): Map<string, Route> {
  return new Map(routes?.map((route) => [routeKey(route), route]))
}

/** If every earlier route had a guard: the keys of the unguarded routes whose requests no earlier route served. */
function newOpenRoutes(was: readonly Route[] = [], now: readonly Route[] = []): readonly string[] {
  if (was.length === 0 || !was.every(isGuarded)) return []
  const findBefore = routeFinder(was)
  return now.flatMap((route) => (isGuarded(route) || findBefore(routeKey(route)) ? [] : routeKey(route)))
}

function narrowed({ stripPath: _stripPath, ...wider }: Route, { host, path }: Route): Route {
  return { ...wider, ...(host && { host }), ...(path && { path }) }
}

/** For each host and path that is served both before and after, the guards that are removed or changed. */
export function guardChanges(was: readonly Route[] = [], now: readonly Route[] = []): readonly GuardChange[] {
  if (!was.some(isRestricted)) return []
  const [findBefore, findAfter] = [routeFinder(was), routeFinder(now)]
  return [...new Set([...was, ...now].map(routeKey))].flatMap((key) => {
    const [before, after] = [findBefore(key), findAfter(key)]
    if (before === undefined || after === undefined) return []
    return { key, before, after, guards: guardsOf(before).filter((guard) => !isDeepStrictEqual(before[guard], after[guard])) }
  })
}

/** Finds the route that takes the requests for a route's key. */
export function routeFinder(routes: readonly Route[]): (key: string) => Route | undefined {
  const locationOf = (key: string) => ({ host: '*', path: '/', ...shortRoute(key) })
  const index = new RouteIndex(routes.map((route) => ({ ...locationOf(routeKey(route)), route })))
  return (key) => index.find(locationOf(key).host, locationOf(key).path)?.route
}

export function guardsOf(route: Route): readonly Guard[] {
  return (Object.keys(route) as Guard[]).filter((name) =>
    name === 'guardPrefix' ? route.guardPrefix && isGuarded(route) : isRestricted({ [name]: route[name] }),
  )
}
