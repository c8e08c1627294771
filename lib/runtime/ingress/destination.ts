/**
 * Describes the service and port that a connection should reach. Both the node's proxy and apps that embed a peer use these
 * types.
 */
import type { Duplex } from 'node:stream'
import type { CatalogService, ServiceVariable } from '../../model/traffic/catalog.js'
import { type BalancerRequest, findPort, type PortRef } from '../discovery/index.js'

/**
 * What a connection carries. With `http`, the node that took the request closes the connection when it is no longer needed.
 * `session` is TCP from a task or an app that called the service by name: mostly a pool or a subscription, which reconnects.
 */
export type TrafficKind = 'tcp' | 'session' | 'http'

export interface ServiceDestination extends BalancerRequest {
  readonly port: PortRef
  /** Replaces `port` for the chosen task, whose version may listen elsewhere. Called after `reuse`. */
  chosenPort?(): PortRef
  /** Default 'tcp'. */
  readonly carries?: TrafficKind
  /** Prefer the tasks on the node that opens the connection. */
  readonly prefersLocal?: boolean
  /** Connect to this task only, by id. */
  readonly task?: string | undefined
  /** The client is a task of the same service, so `task` may still be starting. */
  readonly isSibling?: boolean
  /** The request has been dialled and counted before. */
  readonly isRepeat?: boolean
  /** Offers an idle connection from an earlier `dial` to the chosen task. */
  reuse?(task: string): Duplex | undefined
}

/** A port of 127.0.0.1 that leads to a service. The peer chooses it, and the proxy listens on it. */
export interface LocalAddress extends Pick<ServiceVariable, 'namespace' | 'service' | 'localPort'> {
  /** An app may also give the port's number. */
  readonly portName?: string | number | undefined
}

/** A port of a service, balanced as the service declares for that port. */
export function destinationAt({ id, ports }: CatalogService, port: PortRef): ServiceDestination {
  return { service: id, port, balance: findPort(ports, port)?.balance }
}
