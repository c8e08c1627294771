/** Keeps a route's requests on the node that has received them, while a task there can serve. */
import type { RouteOptions } from '../../../../../model/traffic/route-options.js'
import type { Step } from '../request-context.js'

export function preferLocal(route: RouteOptions): Step | undefined {
  if (route.preferLocal !== true) return undefined
  return (request) => {
    request.prefersLocal = true
  }
}
