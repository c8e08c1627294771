/** Keeps a route's requests on the node that has received them, while a task there can serve. */
import type { RouteOptions } from '../../../../../model/traffic/route-options.js'
import type { RouteStep } from '../request-context.js'

export function preferLocal(route: RouteOptions): RouteStep | undefined {
  if (route.preferLocal !== true) return undefined
  return (request) => {
    request.prefersLocal = true
  }
}
