/**
 * Tests the reason shown for a running task whose update no node can take. `BenchCluster` is a simulated cluster; its `settle`
 * runs the planners and moves tasks to their desired states.
 */
import t from 'tap'
import { blockedUpdateReason } from '../../../../lib/control/orchestrator/index.js'
import { describeTaskReason } from '../../../../lib/model/reasons/task.js'
import type { Task } from '../../../../lib/model/tasks/task.js'
import { BenchCluster } from './bench-cluster.js'

t.test('a task reports why its replacement fits nowhere, but only while the update is blocked', async (t) => {
  const cluster = new BenchCluster()
  const [node] = cluster.nodes(2) as [string]
  const web = cluster.service('web', { replicas: 2 })
  cluster.settle()
  const reasons = (): readonly (string | undefined)[] =>
    cluster
      .tasks(web)
      .map((task: Task) => (task.observed === 'running' ? blockedUpdateReason(cluster.tables, task) : undefined))
      .map((reason) => reason && describeTaskReason(reason))
  t.same(reasons(), [undefined, undefined])
  cluster.update(web, { replicas: 2, placement: { constraints: ['node.labels.zone == nrth'] } })
  cluster.settle()
  const message = 'not replaced by the new version: no suitable node: constraint node.labels.zone == nrth not met by 2 nodes'
  t.same(reasons(), [message, message])
  cluster.apply({ op: 'node.update', id: node, labels: { zone: 'nrth' } })
  t.same(reasons(), [undefined, undefined])
})
