/** Routed networks on real tables and planners, with nodes that a test plays by hand. */
import { routedPlanOf } from '../../lib/control/dispatcher/routed-plans.js'
import type { RoutedReport } from '../../lib/model/routed/plan.js'
import type { BenchCluster, ServiceShape } from '../control/orchestrator/bench-cluster.js'

export const engineNode = { drivers: ['docker'], supports: 9 }

export function onNetwork(...networks: string[]): ServiceShape {
  return { task: { image: 'app', command: ['good'], networks } }
}

export function createRouted(cluster: BenchCluster, name: string, routedSubnet: string): void {
  cluster.apply({ op: 'network.create', id: name, name, labels: {}, routedSubnet })
}

/** By default, the node works and has applied its latest plan. */
export function report(cluster: BenchCluster, node: string, fields: Partial<RoutedReport> = {}): void {
  const confirmed = routedPlanOf(cluster.tables, node)?.revision ?? 0
  const usual = { publicKey: `key of ${node}`, port: 7471, obstacle: '', clashes: [], unreachable: [], confirmed }
  cluster.apply({ op: 'routed.report', node, report: { ...usual, ...fields } })
}
