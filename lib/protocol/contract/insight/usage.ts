/**
 * The public types and RPC declarations of `cluster.usage`: CPU, memory and request metrics of services, nodes and tasks.
 * `../define.ts` explains the fields of a declaration.
 */

import * as v from 'valibot'
import type { ServiceRef } from '../../../model/service-ref.js'
import type { Call } from '../call.js'
import { defineMethod, returns } from '../define.js'
import type { List } from '../objects.js'
import { ref } from '../schemas.js'

/** CPU, memory and request metrics. A metric that cannot be measured is absent, never 0. */
export interface UsageFigures {
  /** The CPU usage of the tasks, where 1 is one core. */
  readonly cpus?: number
  /** The memory that the tasks use, in bytes. */
  readonly memoryBytes?: number
  /** The requests that proxies pass on. A TCP connection or a UDP session counts as one request. */
  readonly requestsPerSecond?: number
  /** The requests that end with a status from 500, are broken off, or find no task. */
  readonly errorsPerSecond?: number
  /** The mean duration of HTTP requests. Absent while none has ended. */
  readonly latencyMs?: number
  /** The 95th percentile of HTTP request durations, accurate to about 20%. */
  readonly latencyP95Ms?: number
}

/** Metrics of the last two seconds. */
export interface LiveUsage extends UsageFigures {
  /** The open TCP connections through proxies, except those of HTTP routes. */
  readonly connections?: number
  /** The HTTP requests without a complete response, WebSockets included. */
  readonly requestsInFlight?: number
}

/** The gauge that `autoscale.metric` names. */
export interface GaugeUsage {
  /** The gauge's value. For a service, the mean of the ready tasks that report it. */
  readonly metric?: number
  /** Why a task's gauge has no value. The text names the gauge. */
  readonly metricFault?: string
}

/** The resource usage of a whole host, including other programs. Absent for a key that is limited to one namespace. */
export interface HostUsage {
  /** Host CPU usage, where 1 is one core. */
  readonly hostCpus?: number
  /** Host memory in use, in bytes. */
  readonly hostMemoryBytes?: number
}

/** The sums over the tasks of a service. */
export interface ServiceUsage extends LiveUsage, GaugeUsage {
  /** The service's id. */
  readonly id: string
  /** The service's name. */
  readonly name: string
  /** The namespace that it belongs to. Absent in `default`. */
  readonly namespace?: string
  /** The running tasks. */
  readonly tasks: number
}

/** The sums over the tasks on a node, and the requests that its proxy takes for any task. */
export interface NodeUsage extends LiveUsage, HostUsage {
  /** The node's id. */
  readonly id: string
  /** The node's name. */
  readonly name: string
  /** The tasks that should run on the node. */
  readonly tasks: number
  /** What the node offers. Absent until the node has registered. */
  readonly capacity?: { readonly cpus: number; readonly memoryBytes: number }
}

/** The metrics of one task. Open connections and requests in flight are counted for services only. */
export interface TaskUsage extends UsageFigures, GaugeUsage {
  /** The task's id. */
  readonly id: string
  /** The task's name, such as `web.1`. */
  readonly name: string
  /** The namespace that it belongs to. Absent in `default`. */
  readonly namespace?: string
  /** The service's id. */
  readonly service: string
  /** The id of the task's node. */
  readonly node: string
  /** The name of the task's node. */
  readonly nodeName: string
}

/** What each service and node uses now, and which nodes have not reported. */
export interface ClusterUsage {
  /** The usage of each service, sorted by name. */
  readonly services: readonly ServiceUsage[]
  /** The usage of each node, sorted by name. For a key that is limited to one namespace, only that namespace is counted. */
  readonly nodes: readonly NodeUsage[]
  /** The names of the nodes that are not down and have no fresh metrics. The sums lack their part. */
  readonly unreported: readonly string[]
  /** True if the response came from a manager without quorum. */
  readonly stale: boolean
}

/** What each task uses now, and which nodes have not reported. */
export interface TaskUsageList extends List<TaskUsage> {
  /** The names of the nodes that were asked and did not respond. */
  readonly unreported: readonly string[]
}

/** The means over one step. A point without metrics is a gap. */
export interface UsagePoint extends UsageFigures, HostUsage {
  /** The start of the step. */
  readonly at: Date
}

/** Recent measurements at even steps, as for a chart. */
export interface UsageHistory {
  /** The time from one point to the next. */
  readonly stepMs: number
  /** One point for every step of the last hour, oldest first. */
  readonly points: readonly UsagePoint[]
  /** True if the response came from a manager without quorum. */
  readonly stale: boolean
}

/** `cluster.usage`: CPU usage, memory and requests, now and during the last hour. */
export interface Usage {
  /**
   * What each service and each node uses now. The managers have these metrics, so the call asks no node.
   * @example
   * const { services } = await cluster.usage.get()
   * for (const { name, cpus, requestsPerSecond } of services) console.log(name, cpus ?? '-', requestsPerSecond ?? '-')
   */
  get(o?: Call): Promise<ClusterUsage>
  /** What each starting or running task uses now. The call asks the nodes, and waits up to 2 s for them. */
  tasks(
    filter?: Call & { readonly service?: ServiceRef | undefined; readonly node?: string | undefined },
    o?: Call,
  ): Promise<TaskUsageList>
  /**
   * The last hour of one service, stack or node, or without any of them of the whole namespace. Where services are summed,
   * `latencyP95Ms` is the highest among them.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_FORBIDDEN (a node, with a key of one namespace)
   */
  history(
    of?: Call & {
      readonly service?: ServiceRef | undefined
      readonly stack?: string | undefined
      readonly node?: string | undefined
    },
    o?: Call,
  ): Promise<UsageHistory>
}

/**
 * These reads work without a quorum, and are then marked as stale. Any peer or client may call them, but an access key needs at
 * least the role `viewer`. With `isList`, the leader serves one per event loop turn.
 */
const reading = { effect: 'read', stale: 'marked', access: 'everybody', keyRole: 'viewer', isList: true } as const
const [service, stack, node] = [v.optional(ref), v.optional(ref), v.optional(ref)]

/** @internal */
export const usageMethods = {
  'usage.get': defineMethod({ params: v.strictObject({}), result: returns<ClusterUsage>(), ...reading }),
  'usage.tasks': defineMethod({ params: v.strictObject({ service, node }), result: returns<TaskUsageList>(), ...reading }),
  'usage.history': defineMethod({
    params: v.pipe(
      v.strictObject({ service, stack, node }),
      v.check((of) => Object.values(of).filter(Boolean).length <= 1, 'give only one of service, stack and node'),
    ),
    result: returns<UsageHistory>(),
    ...reading,
  }),
}
