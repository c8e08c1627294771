/**
 * Helpers for tests of routed networks, where each task has its own IP address and nodes are connected by WireGuard. They act on
 * a `BenchCluster`, which has real tables and planners, but whose nodes the test simulates.
 */

import { routedPlanOf } from '../../../../lib/control/dispatcher/routed-plans.js'
import type { RoutedReport } from '../../../../lib/model/routed/plan.js'
import type { BenchCluster, ServiceShape } from '../../../unit/control/orchestrator/bench-cluster.js'

/** A node with Docker that runs this release. */
export const engineNode = { drivers: ['docker'] }

/** The settings of a container service that is attached to these networks. */
export function onNetwork(...networks: string[]): ServiceShape {
  return { task: { image: 'app', command: ['good'], networks } }
}

export function createRouted(cluster: BenchCluster, name: string, routedSubnet: string): void {
  cluster.apply({ op: 'network.create', id: name, name, labels: {}, routedSubnet })
}

/**
 * Submits a node's network status. By default, the node is healthy and has applied its latest routing plan, whose revision is
 * `confirmed`. `obstacle` says why it cannot route at all, `clashes` lists networks that overlap its host's, and `unreachable`
 * lists the nodes that its tunnels do not reach.
 */
export function report(cluster: BenchCluster, node: string, fields: Partial<RoutedReport> = {}): void {
  const confirmed = routedPlanOf(cluster.tables, node)?.revision ?? 0
  const usual = { publicKey: `key of ${node}`, port: 7471, obstacle: '', clashes: [], unreachable: [], confirmed }
  cluster.apply({ op: 'routed.report', node, report: { ...usual, ...fields } })
}
