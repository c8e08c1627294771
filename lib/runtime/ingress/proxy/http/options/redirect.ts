/** Sends the client to another host, with the same path and query. */
import type { RouteOptions } from '../../../../../model/traffic/route-options.js'
import type { RouteStep } from '../request-context.js'

export function redirect({ redirectTo: to }: RouteOptions): RouteStep | undefined {
  if (to === undefined) return undefined
  const base = to.includes('://') ? to.replace(/\/+$/, '') : undefined
  const hasPort = /:\d+$/.test(to)
  return (request) => {
    const { authority, host } = request.target
    const port = /:\d+$/.exec(authority)?.[0] ?? ''
    const origin = base ?? `${request.client.scheme}://${to}${hasPort ? '' : port}`
    // A route for a wildcard may redirect to one of its own hosts, which it then serves.
    if (origin.toLowerCase() === `${request.client.scheme}://${host}${port}`) return
    request.respond(308, { cause: `the route redirects to ${to}`, headers: ['Location', origin + request.path] })
  }
}
