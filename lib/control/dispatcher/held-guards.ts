/** Routes apply at once, but old tasks answer until a rollout has replaced them. A path keeps its guards for that long. Pure. */

import { hasEnded, lastGood } from '../../model/tasks/rollout.js'
import { type ResolvedRoute, RouteIndex, routeKey } from '../../model/traffic/http-route.js'
import { guardingSpellings } from '../../model/traffic/route-guards.js'
import { isGuarded } from '../../model/traffic/route-options.js'
import { allRoutes } from '../../protocol/store/nouns/service/http-routes.js'
import { sharesOf } from '../../protocol/store/nouns/task/task-counts.js'
import type { View } from '../../protocol/store/view.js'

/** The guarded routes of the service's old tasks, whose requests an open route of the service would take now. Oldest first. */
export function exposedRoutes(view: View, id: string): readonly ResolvedRoute[] {
  const { rollout, kept, specVersion = 0 } = view.service(id) ?? {}
  const routes = view.spec(id, specVersion)?.routes
  if (rollout === undefined || routes === undefined) return []
  const old = [...sharesOf(view.taskCounts(id))].filter(
    (share) => share.specVersion < rollout.specVersion && share.meantToRun > 0,
  )
  // Until the rollout ends, the last good version can start again, even if none of its tasks is left.
  const good = hasEnded(rollout) ? undefined : lastGood(kept)
  const versions = [...new Set([...old, ...(good ? [good] : [])].map((share) => share.specVersion))].sort((a, b) => a - b)
  const index = new RouteIndex(routes)
  return versions
    .flatMap((version) => view.spec(id, version)?.routes?.filter(isGuarded) ?? [])
    .flatMap((route) => {
      const now = index.find(route.host, route.path)
      return now === undefined || isGuarded(now) ? [] : { ...route, portIndex: now.portIndex, ...(now.tls && { tls: now.tls }) }
    })
}

/** The service's routes, with the exposed routes. Of a route that another service has taken, the other spellings stay guarded. */
export function routesWith(view: View, id: string, exposed: readonly ResolvedRoute[]): readonly ResolvedRoute[] | undefined {
  const routes = view.spec(id, view.service(id)?.specVersion ?? 0)?.routes
  if (routes === undefined || exposed.length === 0) return routes
  const all = new RouteIndex(allRoutes(view))
  const held = exposed.map((route) =>
    all.find(route.host, route.path)?.service.id === id ? route : guardingSpellings(route, id),
  )
  return [...new Map([...routes, ...held].map((route) => [routeKey(route), route])).values()]
}
