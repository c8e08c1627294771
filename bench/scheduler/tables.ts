/** Plans, places and applies the tasks of one service with the tables alone, at the sizes of SwarmKit's scheduler benchmarks. */
import assert from 'node:assert/strict'
import { chunksOf } from '../../lib/control/orchestrator/chunks.js'
import { planEnforcement, planReaping, planServices } from '../../lib/control/orchestrator/index.js'
import { placementSteps } from '../../lib/scheduler/index.js'
import { BenchCluster } from '../../test/unit/control/orchestrator/bench-cluster.js'
import { atMost, median, type Row } from '../report.js'

const sizes = [
  { nodes: 1_000, replicas: 1_000, constraints: [], barS: 0.055, swarmKitS: 0.167 },
  { nodes: 1_000, replicas: 100_000, constraints: [], barS: 3, swarmKitS: 17.1 },
  { nodes: 5_000, replicas: 100_000, constraints: ['node.labels.zone == z0', 'node.role == worker'], barS: 4, swarmKitS: 55.7 },
]

export function measureTables(runs: number): readonly Row[] {
  return sizes.map((size) => {
    const seconds = Math.round(median(Array.from({ length: runs }, () => passMs(size)))) / 1_000
    const metric = `plan, place and apply: ${size.nodes} nodes × ${size.replicas} tasks${size.constraints.length > 0 ? ', constraints' : ''}`
    return atMost(metric, seconds, size.barS, 's', size.swarmKitS)
  })
}

function passMs({ nodes, replicas, constraints }: (typeof sizes)[number]): number {
  const cluster = new BenchCluster()
  for (let index = 0; index < nodes; index++) cluster.node(`n${index}x`, { labels: { zone: `z${index % 3}` } })
  const fromMs = performance.now()
  const id = cluster.service('web', { replicas, placement: { constraints } })
  for (const planner of [planEnforcement, planServices, placementSteps, planReaping])
    for (const { ops } of planner(cluster.tables, cluster.nowMs)) for (const chunk of chunksOf(ops)) cluster.apply(...chunk)
  const tookMs = performance.now() - fromMs
  assert.equal(cluster.tasks(id).filter(({ node }) => node !== undefined).length, replicas)
  return tookMs
}
