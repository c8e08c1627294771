/**
 * The `cors` option of an HTTP route. The proxy responds to preflight requests itself, and adds the CORS headers to responses
 * (Fetch standard, §3.3).
 */
import type { RouteOptions } from '../../../../../model/traffic/route-options.js'
import { type RouteStep, setHeader } from '../request-context.js'
import { addVary } from './headers.js'

export function cors({ cors: options }: RouteOptions): RouteStep | undefined {
  if (options === undefined) return undefined
  const { origins, methods = [], headers: names = [], expose = [], credentials, maxAgeMs } = options
  const preflight = [
    ...(methods.length > 0 ? ['Access-Control-Allow-Methods', methods.join(', ')] : []),
    ...(names.length > 0 ? ['Access-Control-Allow-Headers', names.join(', ')] : []),
    ...(maxAgeMs === undefined ? [] : ['Access-Control-Max-Age', String(Math.floor(maxAgeMs / 1000))]),
  ]
  return (request) => {
    const origin = request.header('origin')
    const allowed = origins.find((each) => each === origin) ?? origins.find((each) => each === '*')
    request.onResponse(({ headers }) => {
      addVary(headers, 'Origin')
      setHeader(headers, 'Access-Control-Allow-Origin', allowed)
      if (allowed === undefined) return
      if (credentials) setHeader(headers, 'Access-Control-Allow-Credentials', 'true')
      if (expose.length > 0) setHeader(headers, 'Access-Control-Expose-Headers', expose.join(', '))
    })
    if (request.method === 'OPTIONS' && origin !== undefined && request.header('access-control-request-method') !== undefined)
      request.respond(200, { cause: 'a CORS preflight', headers: preflight })
  }
}
