/**
 * Tests the scheduling of tasks that need a fixed port on their host. `BenchCluster` simulates a cluster with the real planners,
 * and `settleWithin` runs them for up to a minute of simulated time.
 */
import t from 'tap'
import type { Task } from '../../../lib/model/tasks/task.js'
import { pendingReasonOf, summaryOf } from '../../../lib/scheduler/index.js'
import { BenchCluster } from '../control/orchestrator/bench-cluster.js'
import { description } from '../protocol/store/harness.js'
import { planPlacement } from './plan-placement.js'

/**
 * Two nodes. The tasks are plain processes, so even the target of `8080:80` is a port of the host.
 */
function twoNodes(): BenchCluster {
  const cluster = new BenchCluster()
  for (const id of cluster.nodes(2))
    cluster.apply({ op: 'node.status', id, state: 'ready', message: '', description: description })
  return cluster
}

t.test('a fixed port allows one task per node, and pending tasks report which service has it', async (t) => {
  for (const port of [{ published: 80, mode: 'host' }, '8080:80'] as const) {
    const cluster = twoNodes()
    const web = cluster.service('web', { replicas: 2, ports: [port] })
    cluster.settleWithin()
    const other = cluster.service('other', { ports: ['80:80'] })
    const udp = cluster.service('udp', { ports: ['80:80/udp'] })
    cluster.settleWithin()
    t.equal(new Set(cluster.running(web).map(({ node }) => node)).size, 2)
    t.equal(cluster.running(udp).length, 1)
    const reports = [...planPlacement(cluster.tables, cluster.nowMs).explanations.values()]
    t.strictSame(reports.map(summaryOf), ['no suitable node: port 80/tcp is taken on 2 nodes by a task of web'])
    cluster.update(web, { replicas: 1, ports: [port] })
    cluster.settleWithin()
    t.equal(cluster.running(other).length, 1, 'the port is free once its task has ended')
  }
})

t.test('an update replaces tasks that hold their port on every node', async (t) => {
  const cluster = twoNodes()
  const web = cluster.service('web', { replicas: 2, ports: ['80:80'] })
  cluster.settleWithin()
  cluster.update(web, { replicas: 2, ports: ['80:80'], task: { command: ['new'] } })
  cluster.settleWithin()
  t.strictSame(
    cluster.running(web).map(({ specVersion }) => specVersion),
    [2, 2],
  )
})

t.test("a process that needs its own service's port is told whether to wait, or what to change", async (t) => {
  const cluster = twoNodes()
  const web = cluster.service('web', { replicas: 3, ports: ['8080:80'] })
  cluster.settleWithin()
  const [report] = planPlacement(cluster.tables, cluster.nowMs).explanations.values()
  const detailOf = (task: Task) => report && pendingReasonOf(cluster.tables, task, report).detail
  const pending = cluster.tasks(web).find(({ node }) => node === undefined) as Task
  t.match(detailOf(pending), /port 80\/tcp is taken .* listen on \$PORT/)
  const old = cluster.running(web)[0] as Task
  t.match(detailOf({ ...pending, slot: old.slot, desired: 'ready' }), /^waits for the previous task/)
  cluster.apply({ op: 'tasks.desire', tasks: [old.handle], desired: 'shutdown' })
  t.equal(detailOf({ ...pending, slot: old.slot }), 'waits for the previous task to stop, and to release port 80/tcp')
})

t.test("a process whose route names a port is told to omit the route's port", async (t) => {
  const cluster = twoNodes()
  const web = cluster.service('web', { replicas: 3, routes: [{ host: 'example.com', port: 3000 }] })
  cluster.settleWithin()
  const [report] = planPlacement(cluster.tables, cluster.nowMs).explanations.values()
  const pending = cluster.tasks(web).find(({ node }) => node === undefined) as Task
  t.match(report && pendingReasonOf(cluster.tables, pending, report).detail, /omit the route's port, and listen on \$PORT/)
})
