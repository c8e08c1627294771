/** Validates the `ports` of a spec, expands Compose's short forms and fills in the defaults. */
import { isIP } from 'node:net'
import type { ResolvedServiceSpec, ServiceSpec } from '../spec/service.js'
import { schemaOf } from '../spec/spec-field.js'
import { specFields } from '../spec/spec-fields.js'
import { checkSchema, invalidSpecError } from '../validate.js'
import {
  claimsOfTask,
  formatClaim,
  hasOwnAddress,
  type Port,
  type PortClaim,
  portsCollide,
  type ResolvedPort,
  type TaskPort,
  variableOf,
} from './port.js'
import { parsePorts, portsMax } from './short-ports.js'

const { fields } = specFields.ports
const portSchema = schemaOf(fields)

function checkPort(input: unknown, path: string): Port {
  const port = checkSchema(portSchema, input, path) as Port
  if (port.address === undefined || isIP(port.address) !== 0) return port
  throw invalidSpecError(`${path}.address`, `expected an IP address, got "${port.address}"`, port.address)
}

/** Adds the ports to a resolved spec and to its task template. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function resolvePorts(resolved: ResolvedServiceSpec, input: ServiceSpec['ports'] = []): ResolvedServiceSpec {
  if (input.length === 0) return resolved
  const ports: ResolvedPort[] = []
  const claims: PortClaim[] = []
  for (const [index, item] of input.entries()) {
    const path = `ports[${index}]`
    for (const each of typeof item === 'string' || typeof item === 'number' ? parsePorts(item, path) : [checkPort(item, path)]) {
      const port = withDefaults(each, resolved.task)
      rejectSameName(ports, port, path)
      rejectUnproxied(port, path)
      if (port.published) claims.push(newClaim(claims, { ...port, port: port.published }, path))
      if (ports.push(port) > portsMax)
        throw invalidSpecError(path, `expected at most ${portsMax} ports in all; use shorter ranges`, item)
    }
  }
  const result = withPorts(resolved, ports)
  rejectOwnTarget(result)
  return result
}

function withDefaults(port: Port, task: ResolvedServiceSpec['task']): ResolvedPort {
  const { target, published = target === undefined ? undefined : 0 } = port
  const { protocol = fields.protocol.default, mode = fields.mode.default } = port
  // If the task itself listens on the published port of its node, the proxy cannot, so the port uses host mode.
  const isOwn = target !== undefined && target === published && !hasOwnAddress(task)
  return { ...port, ...(published !== undefined && { published }), protocol, mode: isOwn ? 'host' : mode }
}

function rejectUnproxied({ proxyProtocol, protocol, mode, published }: ResolvedPort, path: string): void {
  if (proxyProtocol === undefined || (protocol === 'tcp' && mode === 'ingress' && published !== undefined)) return
  throw invalidSpecError(
    `${path}.proxyProtocol`,
    'only a published TCP port in ingress mode can send a PROXY header',
    proxyProtocol,
  )
}

function rejectSameName(others: readonly ResolvedPort[], port: ResolvedPort, path: string): void {
  if (port.name === undefined) return
  const variable = variableOf(port)
  if (others.some((other) => other.protocol === port.protocol && other.target !== port.target && variableOf(other) === variable))
    throw invalidSpecError(`${path}.name`, `another port is named ${port.name} already; give each its own name`, port.name)
}

function newClaim(others: readonly PortClaim[], claim: PortClaim, path: string): PortClaim {
  if (!others.some((other) => portsCollide(other, claim))) return claim
  throw invalidSpecError(`${path}.published`, `port ${formatClaim(claim)} is published twice; publish it once`, claim.port)
}

function rejectOwnTarget(spec: ResolvedServiceSpec): void {
  const ofTask = claimsOfTask(spec.task)
  const claim = ingressClaims(spec).find((each) => ofTask.some((other) => portsCollide(each, other)))
  if (claim === undefined) return
  throw invalidSpecError('ports', `the task listens on ${formatClaim(claim)} itself; publish another port`, claim.port)
}

/** Sets the ports of a spec, and derives those of its task template. */
export function withPorts(spec: ResolvedServiceSpec, ports: readonly ResolvedPort[]): ResolvedServiceSpec {
  return { ...spec, ports, task: { ...spec.task, ports: ports.map(taskPortOf) } }
}

function taskPortOf({ name, target, protocol, mode, published, address }: ResolvedPort): TaskPort {
  const bound = mode === 'host' && published !== undefined && { published, ...(address !== undefined && { address }) }
  return { ...(name !== undefined && { name }), ...(target !== undefined && { target }), protocol, ...bound }
}

/** The ports on which every node listens for this service. */
export function ingressClaims({ ports = [] }: Pick<ResolvedServiceSpec, 'ports'>): readonly PortClaim[] {
  return ports.flatMap(({ mode, published: port, protocol, address }) =>
    mode === 'ingress' && port ? [{ port, protocol, address }] : [],
  )
}
