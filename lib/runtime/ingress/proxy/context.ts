/**
 * The state and interfaces that the parts of a node's proxy process share. The proxy accepts client connections and forwards them
 * to tasks.
 */

import type { CatalogService } from '../../../model/traffic/catalog.js'
import type { Balancer, Catalog } from '../../discovery/index.js'
import type { IngressCounters } from './counters.js'
import type { Dialer } from './dialer.js'
import type { PortListeners } from './listeners.js'
import type { LocalTasks, TaskConnection } from './local-tasks.js'
import type { OpenConnections } from './open-connections.js'
import type { SleepingServices } from './sleeping-services.js'
import type { ListeningSockets } from './sockets.js'

export interface ProxyContext {
  /** The services and their tasks, as the leader has sent them. */
  readonly catalog: Catalog
  readonly balancer: Balancer
  /** Picks a task for a client, and connects to it. */
  readonly dialer: Dialer
  /** Keeps the wanted ports open, and retries those that cannot be bound. */
  readonly listeners: PortListeners
  /** The bound sockets behind those ports, which can be handed to a new proxy process. */
  readonly sockets: ListeningSockets
  /** The tasks on this node. */
  readonly local: LocalTasks
  /** Holds the clients of services that are scaled to zero while those wake. */
  readonly sleepers: SleepingServices
  /** The requests and connections that are passing through this proxy. */
  readonly passages: OpenConnections<ProxiedConnection>
  readonly counters: IngressCounters
  warn(message: string): void
  /** Whether the forwarded headers and the PROXY header of a client at this address are trusted. */
  readonly isTrusted: (address: string) => boolean
  /** The address to bind for published ports that specify none. Undefined means all addresses. */
  publishAddress(): string | undefined
}

/** A request or a connection that passes through this node. A stopping node waits for these, and for no other client. */
export interface ProxiedConnection extends TaskConnection {
  /** The service as it was when the connection began, because it may be removed meanwhile. */
  readonly service: CatalogService | undefined
  /** It comes from another node's proxy, which counts it as traffic. */
  readonly isTunnelled?: true
  /** Set once the task has responded with an upgrade or an event stream. */
  stream?: { readonly task: string; close(): void } | undefined
}

/** One way into the cluster, such as the published ports. */
export interface ProxyPart {
  /** Called when the catalog, the local tasks or the other nodes have changed. */
  refresh(): void
  /** Called when the proxy is about to end. The part closes idle clients, and busy clients once they are served. */
  finish?(): void
  /** Called when another proxy has taken over the listeners. The part aborts no request, but asks its clients to reconnect. */
  retire?(): void
}
