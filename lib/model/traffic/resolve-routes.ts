/** Validates the `routes` of a spec and ties each route to a port. */
import { isIP } from 'node:net'
import { isContainer } from '../nodes/driver-abilities.js'
import type { ResolvedServiceSpec } from '../spec/service.js'
import { specFields } from '../spec/spec-fields.js'
import { invalidSpecError } from '../validate.js'
import { isBelow, type ResolvedRoute, type Route } from './http-route.js'
import type { ResolvedPort } from './port.js'
import { withPorts } from './resolve-ports.js'

const { fields } = specFields.routes

/** A port that only a route names is added to the spec, unpublished. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function resolveRoutes(spec: ResolvedServiceSpec, input: readonly Route[] = []): ResolvedServiceSpec {
  if (input.length === 0) return spec
  const ports = [...(spec.ports ?? [])]
  const routes: ResolvedRoute[] = []
  for (const [index, { port, host = fields.host.default, path = fields.path.default, ...settings }] of input.entries()) {
    const at = `routes[${index}]`
    const found = findDeclared(ports, port) ?? impliedPort(spec, port, at)
    if (!ports.includes(found)) ports.push(found)
    const route = { ...settings, host: host.toLowerCase(), path: path.replace(/(?<=.)\/$/, ''), portIndex: ports.indexOf(found) }
    if (routes.some((other) => other.host === route.host && other.path === route.path))
      throw invalidSpecError(at, `${route.host}${route.path} is routed twice; route it once`, host)
    if (route.tls === 'acme' && (host === '*' || isIP(host) !== 0))
      throw invalidSpecError(
        `${at}.tls`,
        `ACME needs a host name or a wildcard such as *.example.com, got ${host}; give the certificate as a secret`,
        host,
      )
    if (route.assets !== undefined && !isBelow(route.assets, route.path))
      throw invalidSpecError(`${at}.assets`, `expected a path below ${route.path}, as the browser requests it`, route.assets)
    routes.push(route)
  }
  return { ...withPorts(spec, ports), routes }
}

function findDeclared(ports: readonly ResolvedPort[], port: Route['port']): ResolvedPort | undefined {
  const tcp = ports.filter(({ protocol }) => protocol === 'tcp')
  if (port === undefined) return tcp[0]
  return (
    tcp.find(({ name, target }) => name === port || target === port) ??
    tcp.find(({ target, published }) => target === undefined && published === port)
  )
}

function impliedPort({ task }: ResolvedServiceSpec, port: Route['port'], at: string): ResolvedPort {
  if (typeof port === 'string') throw invalidSpecError(`${at}.port`, `no TCP port is named ${port}; add it to ports`, port)
  const target = port ?? (isContainer(task) ? 80 : undefined)
  return { ...(target !== undefined && { target }), protocol: 'tcp', mode: 'ingress' }
}
