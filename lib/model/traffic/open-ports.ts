/** Finds the published ports that serve an app without the access rules (IP lists or authentication) of its HTTP routes. Pure. */
import { resolveServiceSpec } from '../spec/resolve-service.js'
import type { ServiceSpec } from '../spec/service.js'
import { isLoopback } from './address-ranges.js'
import { routeKey } from './http-route.js'
import { formatClaim } from './port.js'
import { isGuarded } from './route-options.js'

/** A firewall may protect the port, so only the change that opens it is warned about. */
export function openPortWarnings(was: ServiceSpec | undefined, now: ServiceSpec): readonly string[] {
  const found = bypassesOf(now)
  const known = found.length === 0 || was === undefined ? [] : bypassesOf(was)
  return found.filter((text) => !known.includes(text))
}

function bypassesOf(spec: ServiceSpec): readonly string[] {
  if (!spec.routes?.some(isGuarded)) return []
  const { ports = [], routes = [] } = resolveServiceSpec(spec).resolved
  const guarded = routes.filter((route) => isGuarded(route) && route.redirectTo === undefined)
  return ports.flatMap(({ target, published, protocol, address }, index) => {
    if (published === undefined || protocol !== 'tcp' || isLoopback(address ?? '')) return []
    const keys = guarded
      .filter(({ portIndex }) => portIndex === index || (target !== undefined && ports[portIndex]?.target === target))
      .map(routeKey)
    if (keys.length === 0) return []
    const port =
      published === 0 ? 'a published port' : `the published port ${formatClaim({ port: published, protocol, address })}`
    const hint = `remove it from \`ports\`${target === undefined ? '' : ` and set \`port: ${target}\` in the route`}, or publish it on 127.0.0.1`
    return `${spec.name}: ${port} bypasses the access rules of route ${keys.sort().join(', ')}; ${hint}`
  })
}
