/** Gossip rows with the addresses of tasks. Only a task's node writes its row. Each network has its own gossip scope. */

import { parseHostPort } from '../../base/host-port.js'
import { isFailing, isUnready } from '../../model/health.js'
import { type InNamespace, inNamespace } from '../../model/namespace.js'
import type { NetworkRef } from '../../model/network.js'
import { hasOwnAddress } from '../../model/port.js'
import { array, badMessage, boolean, natural, object, oneOf, optional, type Reader, refine, string } from '../../wire/decode.js'
import type { AssignedTask, TaskReport } from './session.js'

export const endpointTable = 'endpoints'

const scopePrefix = 'network:'

/** The network's gossip scope. It is replicated to all managers and to nodes with a task on the network. */
export function scopeOf({ id }: Pick<NetworkRef, 'id'>): string {
  return `${scopePrefix}${id}`
}

/** The network's id, or undefined if this is not a network scope. */
export function networkOf(scope: string): string | undefined {
  return scope.startsWith(scopePrefix) ? scope.slice(scopePrefix.length) : undefined
}

/** One running task; its key is the task's id, `service.slot.generation`. */
export interface EndpointRow extends InNamespace {
  readonly serviceName: string
  /** The node's host, as the node advertises itself. */
  readonly host: string
  /** The ports of `host` on which the task is known to listen. */
  readonly ports: readonly number[]
  /** `draining`: the task is stopping and gets no new connections. */
  readonly state: 'ready' | 'draining'
  /** The task's last health probe failed. Earlier releases ignore this field, whereas they would refuse a new state. */
  readonly isFailing?: boolean
}

const portsMax = 16

const port = refine(natural, (value, path) => {
  if (value >= 1 && value <= 65_535) return value
  throw badMessage(path, 'a port from 1 to 65535', value)
})

export const readEndpointRow = object({
  serviceName: string,
  host: string,
  ports: array(port, { lengthMax: portsMax }),
  state: oneOf('ready', 'draining'),
  isFailing: optional(boolean),
  namespace: optional(string),
}) as Reader<EndpointRow>

/** The row for a running task. Undefined if the task has no endpoint. */
export function endpointRowOf(task: AssignedTask, { state, message }: TaskReport, address: string): EndpointRow | undefined {
  // Tasks on an outbound-only peer cannot be reached.
  if (state !== 'running' || address === '' || isUnready({ message })) return undefined
  const isStopping = task.desired === 'shutdown' || task.desired === 'remove'
  return {
    serviceName: task.serviceName,
    host: hostOf(address),
    ports: portsOf(task),
    state: isStopping ? 'draining' : 'ready',
    ...(isFailing({ message }) && { isFailing: true }),
    ...inNamespace(task.spec.namespace),
  }
}

/** The host of a peer's tasks, taken from its advertised address. */
export function hostOf(address: string): string {
  return parseHostPort(address)?.host ?? address
}

/** The task's ports on its node. For a task that declares none, the conventional `PORT` environment variable counts. */
function portsOf({ spec, ownPorts }: AssignedTask): readonly number[] {
  const declared = hasOwnAddress(spec) ? (spec.ports ?? []).flatMap(({ published }) => published ?? []) : ownPorts
  if (declared !== undefined) return [...new Set(declared)].slice(0, portsMax)
  const given = spec.env.PORT ?? ''
  const number = /^\d{1,5}$/.test(given) ? Number(given) : 0
  return number >= 1 && number <= 65_535 ? [number] : []
}
