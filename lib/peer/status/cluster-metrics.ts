import type { Clock } from '../../base/clock.js'
import type { FullManager } from '../../features/manager-list.js'
import type { MetricValues } from '../../features/web/monitoring/prometheus.js'
import { nodeStates } from '../../model/nodes/node.js'
import { taskStates } from '../../model/tasks/task.js'
import { qualifiedName } from '../../model/tenants/namespace.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { RouteCertificate } from '../../protocol/contract/routes.js'
import type { Service } from '../../protocol/contract/service-state.js'
import { brokenTunnelsOf } from '../../protocol/store/resources/routed/tunnels.js'
import type { StoreView } from '../../protocol/store/view.js'
import type { Metrics } from '../types.js'
import { backupMetrics, cacheMetrics, queueMetrics, volumeMetrics, workloadMetrics } from './workload-metrics.js'

/** Well below the 10 s after which Prometheus gives a scrape up. */
const call = { deadlineMs: 2_000 }

/**
 * The Prometheus metrics of the whole cluster. Only the leader reports them, so that a sum over all peers counts everything once.
 */
export async function leaderMetrics(cluster: Cluster, manager: FullManager, clock: Clock): Promise<MetricValues> {
  const [{ items: services }, { items: nodes }, usage, problems, queues, caches] = await Promise.all([
    cluster.services.list({}, call),
    cluster.nodes.list(call),
    cluster.usage.get(call),
    cluster.problems(call).catch(() => undefined), // the other series do not depend on the list
    cluster.queues.list(call),
    cluster.caches.status(call),
  ])
  const view = manager.store.view()
  const restartsOf = (service: string): number => manager.offers.restarts.of(service)
  return {
    ...clusterMetrics(view, services, manager.offers.routeCertificates()),
    ...workloadMetrics({ view, wallMs: clock.wallMs(), services, nodes, usage, problems, restartsOf }),
    ...volumeMetrics(view, clock.wallMs()),
    ...backupMetrics(view, clock.wallMs()),
    ...queueMetrics(queues?.items ?? []),
    ...cacheMetrics(caches),
    ...routedMetrics(view),
    ...memoryMetrics(view, manager.memory),
  }
}

export function clusterMetrics(
  view: StoreView,
  services: readonly Service[],
  certificates: readonly RouteCertificate[],
): Metrics {
  return {
    /** Nodes in each state. @labels state */
    skein_nodes: countBy(nodeStates, view.nodes(), ({ state }) => state),
    /** Tasks in each observed state, including retained earlier attempts. @labels state */
    skein_tasks: countBy(taskStates, view.tasks(), ({ observed }) => observed),
    /** Replicas that should run. @labels service */
    skein_service_desired_tasks: Object.fromEntries(services.map((each) => [qualifiedName(each, each.name), each.desired])),
    /** Replicas that run. @labels service */
    skein_service_running_tasks: Object.fromEntries(services.map((each) => [qualifiedName(each, each.name), each.running])),
    /**
     * When the host's certificate expires. It is 0 while there is none, so that one alert on the time left covers that case too.
     * @labels host
     */
    skein_route_certificate_end_seconds: byHost(certificates, ({ notAfter }) => (notAfter?.getTime() ?? 0) / 1_000),
    /** 0 while the host's certificate has a warning, otherwise 1. @labels host */
    skein_route_certificate_ok: byHost(certificates, ({ problem }) => Number(problem === undefined)),
  }
}

function memoryMetrics(view: StoreView, memory: FullManager['memory']): MetricValues {
  const uses = [...view.managerNodes()].flatMap(({ id, name }) => {
    const use = memory.useOf(id)
    return use === undefined ? [] : { labels: { node: name }, use }
  })
  return {
    /** The part of its memory limit that the cluster's data takes on a manager. At 1 on a voter, writes that add data are refused. @labels node */
    skein_manager_data_memory_ratio: uses.map(({ labels, use }) => ({ labels, value: use.ratio })),
  }
}

export function routedMetrics(view: StoreView): MetricValues {
  return {
    /** 1 for each pair of nodes that cannot reach each other on a routed network. @labels network node other_node */
    skein_network_unreachable: view.routedNetworks().flatMap((network) =>
      brokenTunnelsOf(view, network.id).map(({ nodes: [node, other] }) => ({
        labels: { network: qualifiedName(network, network.name), node: node.name, other_node: other.name },
        value: 1,
      })),
    ),
  }
}

/** A host with several certificates gets the lowest value. */
function byHost(certificates: readonly RouteCertificate[], measure: (certificate: RouteCertificate) => number) {
  const values = new Map<string, number>()
  for (const each of certificates)
    values.set(each.host, Math.min(measure(each), values.get(each.host) ?? Number.POSITIVE_INFINITY))
  return Object.fromEntries(values)
}

function countBy<T, State extends string>(states: readonly State[], items: Iterable<T>, stateOf: (item: T) => State) {
  const counts = Object.fromEntries(states.map((state) => [state, 0])) as Record<State, number>
  for (const item of items) counts[stateOf(item)]++
  return counts
}
