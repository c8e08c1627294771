/** Converts the summed CPU, memory and traffic samples that nodes report to the metrics of the public API. */

import type { Node } from '../../model/nodes/node.js'
import type { Service } from '../../model/spec/service.js'
import { definedFields, meanLatencyOf, p95Of, type TrafficSample, totalOf, type UsageRow } from '../../model/tasks/usage.js'
import { defaultNamespace } from '../../model/tenants/namespace.js'
import type { HostUsage, LiveUsage, UsageFigures } from '../../protocol/contract/insight/usage.js'
import type { NodeLoad } from '../../protocol/contract/nodes.js'
import type { StoreView } from '../../protocol/store/view.js'

export function trafficMetricsOf(traffic: TrafficSample | undefined): UsageFigures {
  if (traffic === undefined) return {}
  const { requestsPerSecond, errorsPerSecond } = traffic
  return definedFields({ requestsPerSecond, errorsPerSecond, latencyMs: meanLatencyOf(traffic), latencyP95Ms: p95Of(traffic) })
}

export function liveUsageOf(row: UsageRow, traffic: TrafficSample | undefined): LiveUsage {
  return definedFields({
    cpus: totalOf(row, 'cpus'),
    memoryBytes: totalOf(row, 'memoryBytes'),
    ...trafficMetricsOf(traffic),
    connections: traffic?.connections,
    requestsInFlight: traffic?.inFlight,
  })
}

export function hostUsageOf({ description }: Node, load: NodeLoad | undefined): HostUsage {
  if (description === undefined || load === undefined) return {}
  const { cpuNanos, memoryBytes } = description.resources
  return { hostCpus: (load.cpu * cpuNanos) / 1e9, hostMemoryBytes: Math.max(0, memoryBytes - load.memoryFreeBytes) }
}

/**
 * Whether clients reach the service through skein's proxies. Otherwise its requests are not counted, and a lack of samples does
 * not mean zero requests.
 */
export function isProxied(view: StoreView, { id, specVersion }: Service): boolean {
  return view.spec(id, specVersion)?.ports?.some(({ mode }) => mode === 'ingress') ?? false
}

/**
 * Rounds to four significant digits, or to an integer from 1,000 upwards. Further digits are noise from summed rates and 32-bit
 * floats.
 */
export function roundStats<T extends object>(metrics: T): T {
  const round = (value: unknown): unknown =>
    typeof value !== 'number' ? value : Math.abs(value) >= 1_000 ? Math.round(value) : Number(value.toPrecision(4))
  return Object.fromEntries(Object.entries(metrics).map(([name, value]) => [name, round(value)])) as T
}

/** Identifies a namespace in past usage. A later namespace of the same name must not see that usage. */
export function ownerOf(view: StoreView, namespace: string = defaultNamespace): string {
  return namespace === defaultNamespace ? namespace : (view.namespace(namespace)?.id ?? '')
}
