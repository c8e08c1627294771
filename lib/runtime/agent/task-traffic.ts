/**
 * The interfaces through which the agent drives its node's proxy, service discovery and routed networks, and helpers that put the
 * resulting ports and service addresses into a task's environment. The catalog is the leader's list of reachable services and
 * tasks.
 */
import type { RoutedPlan } from '../../model/routed/plan.js'
import type { CatalogUpdate, ServiceVariable } from '../../model/traffic/catalog.js'
import { variableOf } from '../../model/traffic/port.js'
import type { AssignedTask } from '../../protocol/contract/peers/session.js'
import type { ContainerNames } from '../drivers/container-names.js'
import type { ContainerRoutes } from '../drivers/container-routes.js'
import type { Unit } from '../drivers/driver.js'

/** Carries connections to the tasks of this node. For each task the calls come in the order below; any but `close` may be skipped. */
export interface TaskTraffic {
  readonly names?: TaskNames
  /** Called before the assignments that came in the same message are applied. */
  updateCatalog(update: CatalogUpdate): void
  /** Returns the number on which the task shall listen, for each of its ports. @throws {SkeinError} ERR_SKEIN_PORT_IN_USE */
  reserve(task: AssignedTask, signal: AbortSignal): Promise<readonly number[]>
  /** The task runs and may get connections. */
  open(task: AssignedTask, unit: Unit): void
  /** An unhealthy task gets new connections only if no other task takes them. An unready task gets none. */
  setHealth(task: string, health: 'healthy' | 'unhealthy' | 'unready'): void
  /** Stops new connections and waits, within a limit, for the open ones. Never rejects. Undefined if there can be none. */
  drain(task: string, signal: AbortSignal): Promise<void> | undefined
  /** The task has ended. */
  close(task: string): void
}

/** Lets the tasks of this node find services. */
export interface TaskNames extends ContainerNames {
  /**
   * Opens a loopback port for each service that the task can reach, until `close`, and returns the `SKEIN_SVC_` variables for
   * them. Undefined if the task gets none.
   */
  variablesOf(task: AssignedTask, signal: AbortSignal): Promise<AssignedTask['serviceVariables']>
}

/** Connects the containers of routed networks to other nodes. */
export interface TaskRoutes extends ContainerRoutes {
  /** Called before the assignments that came in the same message are applied. */
  setPlan(plan: RoutedPlan | null): void
}

/** Caches each variable's value, so that tasks that share a variable also share its string. */
const values = new WeakMap<ServiceVariable, string>()

function addressOf(variable: ServiceVariable): string {
  const value = values.get(variable) ?? `127.0.0.1:${variable.localPort}`
  values.set(variable, value)
  return value
}

/** A variable that the spec sets itself keeps its value. */
export function withServiceVariables(
  spec: AssignedTask['spec'],
  variables: readonly ServiceVariable[] | undefined,
): AssignedTask['spec'] {
  if (variables === undefined) return spec
  const addresses = Object.fromEntries(variables.map((each) => [each.variable, addressOf(each)]))
  return { ...spec, env: { ...addresses, ...spec.env } }
}

/** Fills in the targets that the node chose, and their variables. `PORT` is the unnamed one of these ports, or else the first. */
export function withOwnPorts(spec: AssignedTask['spec'], ownPorts: AssignedTask['ownPorts']): AssignedTask['spec'] {
  if (spec.ports === undefined || ownPorts === undefined) return spec
  const env = { ...spec.env }
  const ports = spec.ports.map((port, index) => {
    const target = ownPorts[index]
    if (port.target !== undefined || target === undefined) return port
    env[variableOf(port)] = String(target)
    env.PORT ??= String(target)
    return { ...port, target }
  })
  return { ...spec, env, ports }
}
