/**
 * The service catalog: the routes, ports and tasks of all services that accept connections. The leader derives it from the
 * cluster state and sends it to every node, for service discovery and the proxy.
 */

import type { InNamespace } from '../tenants/namespace.js'
import type { ResolvedRoute } from './http-route.js'
import type { NetworkRef } from './network.js'
import type { ResolvedPort } from './port.js'

export interface CatalogService extends InNamespace {
  readonly id: string
  readonly name: string
  /** The stack that deployed the service. `name` then begins with `STACK_`. */
  readonly stack?: string
  /** Further host names, by the name of the network. */
  readonly aliases?: Readonly<Record<string, readonly string[]>>
  /** The containers' `hostname`, which their engine resolves only on their own node. `#` stands for the slot. */
  readonly hostname?: string
  /** Instead of `hostname`, one with a dot. It hides a public host, so only routed networks resolve it. */
  readonly dottedHostname?: string
  /** A leader of 0.10.0 sends these fields of a service in a namespace here. A `Catalog` merges them into the entry. */
  readonly tenant?: Pick<CatalogService, 'namespace' | 'name' | 'stack'>
  readonly networks: readonly NetworkRef[]
  readonly ports: readonly ResolvedPort[]
  /** For a service without `ports`: its variable `PORT`. Clients reach it by that number, and by 80. */
  readonly envPort?: number
  readonly routes?: readonly ResolvedRoute[]
  /** Set while several versions may serve, if their routes differ or have `assets`. */
  readonly versions?: readonly CatalogVersion[]
  readonly drainMs?: number
  readonly gauge?: GaugeSource
  /** The service scales on requests or to zero, so no connection may bypass the proxy. */
  readonly isAlwaysProxied?: true
  /** On routed networks, the service's name resolves to the addresses of its tasks. */
  readonly isDnsrr?: true
  /** Set if the service may scale to zero: how long a client waits for a task to start. */
  readonly wakeTimeoutMs?: number
  readonly isAsleep?: true
  /** The service's namespace keeps its containers from reaching a cloud's metadata service. */
  readonly blocksMetadata?: true
  /** The service is stopped, so clients do not wait for a task. */
  readonly isStopped?: true
  /** Set while canaries, the first tasks of a new version, are being tried on a share of the requests. */
  readonly canary?: {
    /** Absent if canaries are chosen like any other task. */
    readonly percent?: number
    /** Identifies the period over which proxies count requests. A further deploy, a resume or an outage begins a new one. */
    readonly period: string
    /** The canaries have had their time to start, so a refused connection counts against them. */
    readonly isWatched: boolean
  }
  /** Each chain with its private key, and the hosts of `routes` that it serves. Nodes keep them in memory only. */
  readonly certificates?: readonly { readonly pem: string; readonly hosts: readonly string[] }[]
  /** The text of each secret that `basicAuth` names. Nodes keep it in memory only. */
  readonly users?: readonly { readonly secret: string; readonly text: string }[]
  /** A leader of 0.10.0 sends the routes of a service with access rules here. A `Catalog` merges them into the entry. */
  readonly guarded?: Pick<CatalogService, 'routes'>
  /** A leader of 0.10.0 sends such an entry beside one with `guarded`. A `Catalog` drops it. */
  readonly isStandIn?: true
}

/** How the tasks of one version expect their requests. */
export interface CatalogVersion {
  /** Absent for the current version. */
  readonly version?: number
  readonly routes: readonly UpstreamRoute[]
  readonly ports: readonly ResolvedPort[]
}

/** The settings of a route that follow the chosen task's version. */
export type UpstreamRoute = Pick<ResolvedRoute, 'host' | 'path' | 'portIndex' | 'stripPath' | 'h2c' | 'requestHeaders'>

/** Where the node of each task reads the gauge of `autoscale.metric`. */
export interface GaugeSource {
  readonly name: string
  readonly path: string
  readonly port?: number | string
}

/** Whether every node listens for the service's clients. */
export function isPublic({ ports, routes }: CatalogService): boolean {
  return routes !== undefined || ports.some(({ mode, published }) => mode === 'ingress' && published !== undefined)
}

/** A task that has a node and has not ended. */
export interface CatalogTask {
  readonly id: string
  /** Service id. */
  readonly service: string
  readonly node: string
  /** The host:port of the node's peer; '' if the peer only makes outgoing connections. */
  readonly address: string
  /** Only a `ready` task gets new connections. A task that runs and must get none is `starting`, which all releases understand. */
  readonly state: 'starting' | 'ready' | 'draining'
  /** The task's entry in its service's `versions`. Absent for the current version. */
  readonly version?: number
  /** The task's last health probe failed, or its engine is down. It is used only while no task of its service is healthy. */
  readonly isFailing?: boolean
  /** The task has been ready, fails its ready check now, and is meant to stay. */
  readonly isUnready?: boolean
  /** `abandoned`: the canary of a version that has failed or was superseded. It also has `isFailing`. */
  readonly canary?: 'current' | 'abandoned'
  /** The task is a canary whose share is 0. */
  readonly isWithheld?: boolean
  /**
   * The task is a container whose node's peer is absent. It is sent as `draining`, but counts as ready for a proxy that still has
   * a tunnel to that node.
   */
  readonly isAway?: boolean
  /** `Endpoint.ports`, once the leader has received them by gossip. Proxies do not need them. */
  readonly ports?: readonly number[]
  /** Set for a container on a routed network. */
  readonly routed?: {
    /** By network id. */
    readonly addresses: Readonly<Record<string, string>>
    /** In lower case. */
    readonly hostname: string
    /** The task does not start yet, because it waits for its predecessor or a restart delay. */
    readonly isHeld?: true
  }
}

export interface CatalogUpdate {
  /** True if this update replaces the whole table. */
  readonly isComplete: boolean
  readonly services: readonly CatalogService[]
  readonly tasks: readonly CatalogTask[]
  /** Ids of services and tasks. */
  readonly removed: readonly string[]
}

export const emptyCatalog: CatalogUpdate = { isComplete: true, services: [], tasks: [], removed: [] }

/** A variable such as SKEIN_SVC_WEB, and the port of 127.0.0.1 at which the task's node passes connections to that service. */
export interface ServiceVariable extends InNamespace {
  readonly variable: string
  /** The service's name. */
  readonly service: string
  /** Absent for the service's main port. */
  readonly portName?: string | undefined
  readonly localPort: number
}
