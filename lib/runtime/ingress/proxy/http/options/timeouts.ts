/**
 * The `timeouts` option of an HTTP route, as middleware. `responseMs` limits the wait for the response's headers, and `idleMs`
 * the time without a byte in either direction.
 */
import type { RouteOptions } from '../../../../../model/traffic/route-options.js'
import type { RouteStep } from '../request-context.js'

export function timeouts({ timeouts: options }: RouteOptions): RouteStep | undefined {
  if (options === undefined) return undefined
  return (request) => {
    request.responseMs = options.responseMs
    request.silenceMs = options.idleMs
  }
}
