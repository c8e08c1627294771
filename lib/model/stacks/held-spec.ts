/**
 * A three-way merge of service specs. A release (one deploy of a stack) may hold back a service's new spec, for example until a
 * migration has finished. Changes that an operator makes meanwhile are merged into that spec, and win any conflict. Routes
 * are merged one by one, so that the release's guards (access rules) stay unless the operator has changed the same guard.
 */

import { isDeepStrictEqual } from 'node:util'
import { isObject } from '../../base/values/is-object.js'
import type { ServiceSpec } from '../spec/service.js'
import { type Route, routeKey } from '../traffic/http-route.js'
import { withNewGuards } from '../traffic/route-guards.js'

export interface MergedSpec {
  readonly spec: ServiceSpec
  /** The paths at which the operator's value replaces another value that the release would have set. */
  readonly overridden: readonly string[]
}

/**
 * @param held The spec that the release has yet to write.
 * @param before The service's spec when the release began.
 * @param now The service's current spec.
 */
export function withChangesOnTop(held: ServiceSpec, before: ServiceSpec, now: ServiceSpec): MergedSpec {
  const overridden: string[] = []
  const merge = (own: unknown, base: unknown, other: unknown, path: readonly string[]): unknown => {
    if (isDeepStrictEqual(base, other) || isDeepStrictEqual(own, other)) return own
    if (isDeepStrictEqual(base, own)) return other
    if (!isObject(own) || !isObject(other) || isAtomic(path)) {
      overridden.push(path.join('.'))
      return other
    }
    const at = (value: unknown, key: string): unknown => (isObject(value) && Object.hasOwn(value, key) ? value[key] : undefined)
    const keys = [...new Set([...Object.keys(own), ...Object.keys(other)])]
    const entries = keys.map((key) => [key, merge(at(own, key), at(base, key), at(other, key), [...path, key])])
    return Object.fromEntries(entries.filter(([, value]) => value !== undefined))
  }
  const [own, base, other] = [withRoutesByKey(held), withRoutesByKey(before), withRoutesByKey(now)]
  const { routes: byKey, ...merged } = merge(own, base, other, []) as typeof own
  const isAdded = (route: Route): boolean => !Object.hasOwn(own.routes, routeKey(route))
  const routes = Object.values(byKey).flatMap((route) =>
    isAdded(route)
      ? withNewGuards(route, before.routes, held.routes).filter((each, at) => at === 0 || !Object.hasOwn(byKey, routeKey(each)))
      : route,
  )
  const spec: ServiceSpec = { ...merged, ...((routes.length > 0 || held.routes?.length === 0) && { routes }) }
  if (now.task.image === before.task.image) return { spec, overridden }
  // The ids of a local image belong to its name.
  const [{ localImage: _, ...task }, { localImage }] = [spec.task, now.task]
  return { spec: { ...spec, task: { ...task, ...(localImage && { localImage }) } }, overridden }
}

/** These values are never merged field by field, because the mixture could be invalid. */
function isAtomic(path: readonly string[]): boolean {
  const isOptionOfRoute = path[0] === 'routes' && path.length > 2
  return isOptionOfRoute || ['task.localImage', 'task.health', 'task.ready'].includes(path.join('.'))
}

function withRoutesByKey({ routes = [], ...spec }: ServiceSpec) {
  return { ...spec, routes: Object.fromEntries(routes.map((route) => [routeKey(route), route])) }
}
