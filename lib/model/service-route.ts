/** What every node knows about the services that can be reached. The leader derives it from the committed tables. */
import type { NetworkRef } from './network.js'
import type { ResolvedPort } from './port.js'

export interface ServiceRoute {
  readonly id: string
  readonly name: string
  readonly networks: readonly NetworkRef[]
  readonly ports: readonly ResolvedPort[]
}

/** A task that has a node and has not ended. */
export interface TaskRoute {
  readonly id: string
  /** Service id. */
  readonly service: string
  readonly node: string
  /** The host:port of the node's peer; '' if the peer only dials out. */
  readonly address: string
  /** Only a `ready` task gets new connections. */
  readonly state: 'starting' | 'ready' | 'draining'
  /** The task's last health probe failed, so it is used only while no task of its service is healthy. */
  readonly isFailing?: boolean
}

export interface RouteUpdate {
  /** True if this update replaces the whole table. */
  readonly isComplete: boolean
  readonly services: readonly ServiceRoute[]
  readonly tasks: readonly TaskRoute[]
  /** Ids of services and tasks. */
  readonly removed: readonly string[]
}

export const noRoutes: RouteUpdate = { isComplete: true, services: [], tasks: [], removed: [] }
