/**
 * Decides which connections between containers may bypass the proxy, and be forwarded directly by iptables. That is possible when
 * a service has a single healthy task, on this node. Pure.
 */

import type { CatalogService } from '../../../../model/traffic/catalog.js'
import { type Balancer, type Catalog, findPort, portByNumber } from '../../../discovery/index.js'
import type { LocalTask } from '../local-tasks.js'

export interface DirectDeps {
  readonly catalog: Pick<Catalog, 'tasksOf' | 'service'>
  readonly balancer: Pick<Balancer, 'isOffered'>
  readonly local: { readonly all: ReadonlyMap<string, LocalTask> }
  /** A hold is the leader's order to make a service's new clients wait, which only the proxy can do. */
  readonly dialer: { readonly holds: { has(service: string): boolean } }
}

/** Limits the iptables rules for one container. Connections to its other ports go through the proxy. */
const portsMax = 32

/** The id of the service's only task, if that is a container of this node and takes traffic. */
export function directTaskOf({ catalog, balancer, local, dialer }: DirectDeps, service: string): string | undefined {
  const [only, second] = catalog.tasksOf(service)
  if (only === undefined || second !== undefined || dialer.holds.has(service)) return undefined
  // The proxy must see all traffic of a service that scales on requests or to zero.
  if (catalog.service(service)?.isAlwaysProxied) return undefined
  const task = local.all.get(only.id)
  // `ownHost` is a container's own address. `isUnhealthy` is this node's view of its health, and `isFailing` the leader's.
  // `isOffered` is false unless it is ready and not draining.
  const takesTraffic = task?.ownHost !== undefined && task.isUnhealthy !== true && !only.isFailing && balancer.isOffered(only.id)
  return takesTraffic ? only.id : undefined
}

/**
 * Maps the service's ports to the task's as the proxy does. A port on which the task does not listen yet is left out, because the
 * proxy makes such a connection wait where the kernel would refuse it.
 */
export function directPortsOf(service: CatalogService, task: LocalTask, listening: readonly number[]) {
  const numbers = new Set([80, ...service.ports.flatMap(({ published }) => published ?? []), ...listening])
  const ports = [...numbers].flatMap((port) => {
    const ref = portByNumber(service, 'tcp', port)
    const toPort = findPort(task.ports, ref)?.at.port ?? ref.target ?? 0
    return listening.includes(toPort) ? { port, toPort } : []
  })
  return ports.sort((a, b) => a.port - b.port).slice(0, portsMax)
}
