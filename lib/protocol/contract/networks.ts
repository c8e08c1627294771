/** Networks and endpoints. */

import type { Agent } from 'node:http'
import * as v from 'valibot'
import type { EngineNetwork } from '../../model/traffic/network.js'
import type { ResolvedPort } from '../../model/traffic/port.js'
import type { Call } from './call.js'
import { returns, verb } from './define.js'
import type { Filter, List, Meta } from './objects.js'
import { byFilter, byRef, labels } from './schemas.js'

/** A name that services share so that their tasks find each other. Every cluster has `default`, for services that name none. */
export interface Network extends Meta {
  /** The name by which specs refer to the network. */
  readonly name: string
  /** Key-value labels, by which lists can be filtered. */
  readonly labels: Readonly<Record<string, string>>
  /** The note that was given at creation. */
  readonly note?: string
  /** The settings of the network in each node's container engine. */
  readonly engine?: EngineNetwork
}

/** What `networks.create` takes. Only the name is required. */
export interface NetworkSpec {
  /** Unique among the cluster's networks. */
  readonly name: string
  /** Applies to containers only. */
  readonly engine?: EngineNetwork | undefined
  /** Key-value labels, by which lists can be filtered. */
  readonly labels?: Readonly<Record<string, string>> | undefined
  /** Up to 8,192 characters that skein stores and never reads. They are not kept secret. It needs feature level 5. */
  readonly note?: string | undefined
}

/** `cluster.networks`: the groups in which services find each other by name. */
export interface Networks {
  /**
   * Creates a network. A service joins it by naming it in `task.networks`.
   * @throws ERR_SKEIN_ALREADY_EXISTS, ERR_SKEIN_TOO_LARGE (over 1,000 networks), ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_FORBIDDEN (a
   * worker's key)
   */
  create(spec: NetworkSpec, o?: Call): Promise<Network>
  /** Looks up by name, id or unique id prefix of at least six characters. @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS */
  get(ref: string, o?: Call): Promise<Network>
  /** Lists the networks, including `default`. */
  list(filter?: Filter, o?: Call): Promise<List<Network>>
  /**
   * Removes a network that no service uses.
   * @throws ERR_SKEIN_PRECONDITION while services use it, naming them, and for `default`
   */
  remove(ref: string, o?: Call): Promise<void>
}

/** The address of a running task, as reported by its node. */
export interface Endpoint {
  /** Task id. */
  readonly task: string
  /** The task's name, such as `web.1`. */
  readonly name: string
  /** The service's id. */
  readonly service: string
  /** The service's name. */
  readonly serviceName: string
  /** The number of the task's slot. */
  readonly slot: number
  /** Node id. */
  readonly node: string
  /** The sorted names of the networks on which the endpoint is visible. */
  readonly networks: readonly string[]
  /** The node's host, as the node advertises itself. */
  readonly host: string
  /** The first 16 ports of `host` that lead to this very task. If the service declares none: the task's variable PORT. */
  readonly ports: readonly number[]
  /** The published ports of the service, if it has any. */
  readonly published?: readonly ResolvedPort[]
  /** `draining`: the task is stopping. */
  readonly state: 'ready' | 'draining'
  /** Whether the endpoint may get new connections: it is ready, and the membership protocol considers its node alive. */
  readonly eligible: boolean
  /** The task is a canary with a share of 0 percent, so the endpoint is not eligible. */
  readonly withheld?: true
  /** The addresses given to `peer.announce`. Such an endpoint has no task: `task` is `name@node`, and `slot` is 0. */
  readonly announced?: Readonly<Record<string, string>>
  /** The task's last health probe failed. The endpoint is then eligible only while no task of its service is healthy. */
  readonly failing?: true
}

/** An endpoint as last delivered and as it is now. Intermediate changes are merged. */
export interface EndpointChange {
  /** Undefined for a new endpoint. */
  readonly prev: Endpoint | undefined
  /** Undefined for an endpoint that is gone. */
  readonly next: Endpoint | undefined
}

/** Narrows endpoints to those of one service or one network. */
export interface EndpointFilter {
  /** Name or id of a service. */
  readonly service?: string | undefined
  /** Name of a network. */
  readonly network?: string | undefined
}

/**
 * Service endpoints, read from this process's memory without a network call. The last known state stays available while managers
 * are unreachable. A worker sees the networks of its own tasks. A manager sees all networks.
 */
export interface Endpoints {
  /** The current endpoints, ordered by service and slot. */
  list(filter?: EndpointFilter): readonly Endpoint[]
  /**
   * Yields the current endpoints, then the changes since the previous read, however slow the reader is. Ends when the signal
   * aborts or the peer stops.
   */
  watch(filter?: EndpointFilter & { readonly signal?: AbortSignal | undefined }): AsyncIterable<readonly EndpointChange[]>
  /** One eligible endpoint, a different one in turn. Undefined if there is none. @param service `shop_web`, `web.shop` or an id. */
  pick(service: string): Endpoint | undefined
  /**
   * A loopback address that passes each TCP connection to a healthy task on any node, until the peer stops.
   * @param port A port's name, or the number on which the tasks listen. Default: the unnamed port, or else the first.
   * @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_STOPPED
   */
  address(service: string, port?: string | number): Promise<{ readonly host: string; readonly port: number }>
  /** For `http.get('http://web/', { agent })`. Balances each request, and leaves a task before it stops. See docs/guides/names.md. */
  agent(): Agent
  /** As `agent`, for `fetch('http://web/', { dispatcher })`. */
  dispatcher(): FetchDispatcher
}

/** The `dispatcher` option of Node's `fetch`. The DOM's types do not have that option. */
export type FetchDispatcher = RequestInit extends { dispatcher?: infer Dispatcher } ? NonNullable<Dispatcher> : object

/** @internal */
export const networkVerbs = {
  'networks.create': verb({
    params: v.strictObject({ name: v.string(), labels, engine: v.optional(v.unknown()), note: v.optional(v.string()) }),
    result: returns<Network>(),
    effect: 'write',
    target: ['name'],
    access: 'operators',
    keyRole: 'deployer',
    level: 1,
  }),
  'networks.get': verb({
    params: byRef,
    result: returns<Network>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'viewer',
    level: 1,
  }),
  'networks.list': verb({
    params: byFilter,
    result: returns<List<Network>>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'viewer',
    level: 1,
    isList: true,
  }),
  'networks.remove': verb({
    params: byRef,
    result: returns<null>(),
    effect: 'write',
    target: ['ref'],
    access: 'operators',
    keyRole: 'deployer',
    level: 1,
  }),
}
