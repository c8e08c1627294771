/** Gives a request the route's time limits. */
import type { RouteOptions } from '../../../../../model/traffic/route-options.js'
import type { RouteStep } from '../request-context.js'

export function timeouts({ timeouts: options }: RouteOptions): RouteStep | undefined {
  if (options === undefined) return undefined
  return (request) => {
    request.responseMs = options.responseMs
    request.silenceMs = options.idleMs
  }
}
