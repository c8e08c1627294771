/**
 * The public types and RPC declarations of `cluster.networks`, and the types of `peer.endpoints`. A network is a group of
 * services that find each other by name, and an endpoint is the address of one running task. `define.ts` explains the fields of a
 * declaration.
 */

import type { Agent } from 'node:http'
import * as v from 'valibot'
import { nodesMax } from '../../model/nodes/node.js'
import { mtuRange } from '../../model/routed/network.js'
import { reportTextMax } from '../../model/routed/plan.js'
import type { ServiceRef } from '../../model/service-ref.js'
import { type EngineNetwork, networksOfClusterMax } from '../../model/traffic/network.js'
import type { ResolvedPort } from '../../model/traffic/port.js'
import type { Call } from './call.js'
import { defineMethod, returns } from './define.js'
import type { Filter, List, Meta } from './objects.js'
import { byFilter, byRef, count, labels, ref } from './schemas.js'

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
  /** Set if each container's address works on every node. */
  readonly routed?: true
  /** The subnet of a routed network. */
  readonly subnet?: string
  /** The state of a routed network on the nodes. Only `get` and `create` return it. */
  readonly routing?: NetworkRouting
}

/** The state of a routed network. */
export interface NetworkRouting {
  /** The largest packet in bytes. It is derived from the hosts, unless `setMtu` or `com.docker.network.driver.mtu` sets it. */
  readonly mtu: number
  /** The nodes that have a container engine. */
  readonly nodes: readonly {
    /** The node's name. */
    readonly name: string
    /** The parts of the subnet from which its containers get their addresses. */
    readonly blocks: readonly string[]
    /** The number of its tasks on this network. */
    readonly tasks: number
    /** The UDP port on which it listens for WireGuard. */
    readonly port?: number
    /** Why it gets no tasks of this network, and what to do. */
    readonly obstacle?: string
  }[]
  /** The pairs of ready nodes that run tasks on this network and cannot reach each other. */
  readonly unreachable: readonly {
    /** The names of the two nodes. */
    readonly nodes: readonly string[]
    /** The cause, as far as the nodes can tell. */
    readonly why: string
    /** What to do. */
    readonly remedy: string
  }[]
}

/** What `networks.create` takes. Only the name is required. */
export interface NetworkSpec {
  /** Unique among the cluster's networks. */
  readonly name: string
  /**
   * Gives each container an address that works on every node, through WireGuard. It cannot be changed later. `engine.subnet` and
   * the driver option `com.docker.network.driver.mtu` apply to all nodes. This is a preview.
   */
  readonly routed?: boolean | undefined
  /** Applies to containers only. */
  readonly engine?: EngineNetwork | undefined
  /** Key-value labels, by which lists can be filtered. */
  readonly labels?: Readonly<Record<string, string>> | undefined
  /** Up to 8,192 characters that skein stores and never reads. They are not kept secret. */
  readonly note?: string | undefined
}

/** `cluster.networks`: the groups in which services find each other by name. */
export interface Networks {
  /**
   * Creates a network. A service joins it by naming it in `task.networks`.
   * @throws ERR_SKEIN_ALREADY_EXISTS, ERR_SKEIN_TOO_LARGE (over 1,000 networks), ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_FORBIDDEN (a
   * worker's key), ERR_SKEIN_PRECONDITION (a routed network's subnet is in use, or the pool is full)
   */
  create(spec: NetworkSpec, o?: Call): Promise<Network>
  /** Looks up by name, id or unique id prefix of at least six characters. @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS */
  get(ref: string, o?: Call): Promise<Network>
  /** Lists the networks, including `default`. */
  list(filter?: Filter & Call, o?: Call): Promise<List<Network>>
  /**
   * Removes a network that no service uses.
   * @throws ERR_SKEIN_PRECONDITION while services use it, naming them, and for `default`
   */
  remove(ref: string, o?: Call): Promise<void>
  /**
   * Sets the range from which new routed networks get a /20 each. Default `10.192.0.0/12`. Existing networks keep their subnets.
   * @throws ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_FORBIDDEN (not the cluster's admin)
   */
  setPool(range: string, o?: Call): Promise<void>
  /**
   * Sets the largest packet that a routed network sends between nodes. It applies within seconds, and restarts no task.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_PRECONDITION (the network is not routed)
   */
  setMtu(ref: string, mtu: number, o?: Call): Promise<void>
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
  /** The task's replica number, such as 2 in `web.2`. */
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
  /** A service, or its name or id. */
  readonly service?: ServiceRef | undefined
  /** Name of a network. */
  readonly network?: string | undefined
}

/**
 * Service endpoints, read from this process's memory without a network call. The last known state stays available while managers
 * are unreachable. A worker sees the networks of its own tasks. A manager sees all networks.
 */
export interface Endpoints {
  /** The current endpoints, ordered by service and slot. */
  list(filter?: EndpointFilter & Call): readonly Endpoint[]
  /**
   * Yields the current endpoints, then the changes since the previous read, however slow the reader is. Ends when the signal
   * aborts or the peer stops.
   */
  watch(filter?: EndpointFilter & { readonly signal?: AbortSignal | undefined }): AsyncIterable<readonly EndpointChange[]>
  /** One eligible endpoint, a different one in turn. Undefined if there is none. @param service `shop_web`, `web.shop` or an id. */
  pick(service: ServiceRef): Endpoint | undefined
  /**
   * A loopback address that passes each TCP connection to a healthy task on any node, until the peer stops.
   * @param port A port's name, or the number on which the tasks listen. Default: the unnamed port, or else the first.
   * @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_STOPPED
   */
  address(service: ServiceRef, port?: string | number): Promise<{ readonly host: string; readonly port: number }>
  /** For `http.get('http://web/', { agent })`. Balances each request, and leaves a task before it stops. See docs/guides/names.md. */
  agent(): Agent
  /** As `agent`, for `fetch('http://web/', { dispatcher })`. */
  dispatcher(): FetchDispatcher
}

/** The `dispatcher` option of Node's `fetch`. The DOM's types do not have that option. */
export type FetchDispatcher = RequestInit extends { dispatcher?: infer Dispatcher } ? NonNullable<Dispatcher> : object

const atMost = <Item extends v.GenericSchema>(length: number, item: Item) => v.pipe(v.array(item), v.maxLength(length))
const id = v.pipe(v.string(), v.maxLength(64))
const explanation = v.pipe(v.string(), v.maxLength(reportTextMax))

/** Workers are not trusted, and other nodes pass the key and the port to `wg`. Each key has only one accepted spelling. */
const report = v.strictObject({
  publicKey: v.pipe(v.string(), v.regex(/^[A-Za-z\d+/]{42}[AEIMQUYcgkosw048]=$/)),
  port: v.pipe(count, v.minValue(1), v.maxValue(65_535)),
  obstacle: explanation,
  clashes: atMost(networksOfClusterMax, v.strictObject({ network: id, why: explanation })),
  unreachable: atMost(nodesMax, id),
  narrow: v.exactOptional(atMost(nodesMax, v.strictObject({ node: id, mtu: v.pipe(count, v.minValue(mtuRange.min)) }))),
  confirmed: count,
})

/** @internal */
export const networkMethods = {
  'networks.create': defineMethod({
    params: v.strictObject({
      name: v.string(),
      labels,
      engine: v.optional(v.unknown()),
      note: v.optional(v.string()),
      routed: v.optional(v.boolean()),
    }),
    result: returns<Network>(),
    target: ['name'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** Throws what the creation of these routed networks would throw. Returns the subnets that they would get, in their order. */
  'networks.plan': defineMethod({
    params: v.strictObject({
      networks: atMost(networksOfClusterMax, v.strictObject({ name: v.string(), engine: v.optional(v.unknown()) })),
    }),
    result: returns<{ readonly subnets: readonly string[]; readonly warnings?: readonly string[] }>(),
    effect: 'read',
    access: 'operators',
    keyRole: 'deployer',
  }),
  'networks.setPool': defineMethod({
    params: v.strictObject({ range: v.string() }),
    target: [],
    access: 'operators',
    keyRole: 'clusterAdmin',
  }),
  'networks.setMtu': defineMethod({
    params: v.strictObject({ ref, mtu: v.number() }),
    target: ['ref'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** The node `ref` reports on its routed networks. */
  'networks.report': defineMethod({
    params: v.strictObject({ ref, report }),
    target: ['ref'],
    access: 'agents',
    keyRole: 'none',
    audit: 'refusals',
  }),
  'networks.get': defineMethod({
    params: byRef,
    result: returns<Network>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'viewer',
  }),
  'networks.list': defineMethod({
    params: byFilter,
    result: returns<List<Network>>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'viewer',
    isList: true,
  }),
  'networks.remove': defineMethod({
    params: byRef,
    target: ['ref'],
    access: 'operators',
    keyRole: 'deployer',
  }),
}
