/** Gives a request the route's time limits. */
import type { RouteOptions } from '../../../../../model/traffic/route-options.js'
import type { Step } from '../request-context.js'

export function timeouts({ timeouts: given }: RouteOptions): Step | undefined {
  if (given === undefined) return undefined
  return (request) => {
    request.responseMs = given.responseMs
    request.silenceMs = given.idleMs
  }
}
