/**
 * Tests global services, which run one task on every suitable node.
 *
 * `JobCluster` simulates the nodes n0 to n2. `make` sets a node's availability, `where` names the nodes that run a service, and
 * `present` is the service as the API shows it. `settle` plans and moves tasks to their desired states; `settleWithin` also
 * advances time.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { summaryOf } from '../../../../lib/scheduler/index.js'
import { planPlacement } from '../../scheduler/plan-placement.js'
import type { ServiceShape } from './bench-cluster.js'
import { JobCluster } from './job-cluster.js'

function started(shape: ServiceShape = {}): { cluster: JobCluster; agent: string } {
  const cluster = new JobCluster()
  const agent = cluster.service('agent', { mode: 'global', ...shape })
  cluster.settleWithin()
  return { cluster, agent }
}

await t.test('a global service follows nodes that join, drain and return', async (t) => {
  const { cluster, agent } = started()
  cluster.node('n3')
  cluster.node('other', { drivers: ['inline'] })
  cluster.make('n1', 'drain')
  t.equal(cluster.where(agent), 'n0 n2 n3')
  t.has(cluster.present(agent), { desired: 3, running: 3 })
  cluster.make('n1', 'active')
  t.equal(cluster.where(agent), 'n0 n1 n2 n3')
})

await t.test('the task of a down node is not moved, and continues when the node returns', async (t) => {
  const { cluster, agent } = started()
  const before = cluster.picture(agent)
  cluster.nodeState('n10000000000', 'down')
  cluster.settleWithin()
  t.has(cluster.present(agent), { desired: 2, running: 2 })
  cluster.nodeState('n10000000000', 'ready')
  cluster.settleWithin()
  t.same(cluster.picture(agent), before)
})

await t.test('a paused node keeps its task, and is updated once it is active', async (t) => {
  const { cluster, agent } = started()
  const versions = (): number[] => cluster.running(agent).map(({ specVersion }) => specVersion)
  cluster.make('n0', 'pause')
  cluster.update(agent, { mode: 'global', task: { command: ['new'] } })
  cluster.settleWithin(200_000)
  t.same(versions(), [1, 2, 2])
  t.has(cluster.present(agent), { desired: 3, running: 3 })
  cluster.make('n0', 'active')
  cluster.settleWithin()
  t.same(versions(), [2, 2, 2])
})

await t.test('constraints narrow the nodes, and constraints that nothing meets stop no task', async (t) => {
  const { cluster, agent } = started()
  cluster.update(agent, { mode: 'global', placement: { constraints: ['node.hostname == typo'] } })
  cluster.settle()
  t.equal(cluster.where(agent), 'n0 n1 n2')
  t.match(cluster.present(agent).why, /typo not met by 3 nodes/)
  cluster.update(agent, { mode: 'global', placement: { constraints: ['node.hostname == host-n2'] } })
  cluster.settleWithin()
  t.equal(cluster.where(agent), 'n2')
})

await t.test('a task that does not fit its node waits with the reason of that node', async (t) => {
  const { cluster, agent } = started({ task: { command: ['x'], resources: { reserve: { cpus: 2 } } } })
  cluster.node('small', { cpus: 1 })
  cluster.settle()
  t.equal(cluster.where(agent), 'n0 n1 n2')
  const reports = [...planPlacement(cluster.tables, 0).explanations.values()]
  t.same(reports.map(summaryOf), ['no suitable node: 1 node lacks CPU (need 2, most free 1)'])
})

await t.test('after any history each node runs exactly one task, and no node ever runs two', async (t) => {
  const event = fc.tuple(fc.constantFrom('active', 'pause', 'drain', 'down', 'ready', 'crash', 'update', 'obey'), fc.nat(2))
  const property = fc.property(fc.array(event, { maxLength: 30, size: 'max' }), (events) => {
    const { cluster, agent } = started()
    const ids = [...cluster.tables.nodes()].map(({ id }) => id)
    for (const [what, index] of events) {
      const id = ids[index]!
      const task = cluster.running(agent)[index]
      if (what === 'down' || what === 'ready') cluster.nodeState(id, what)
      else if (what === 'update') cluster.update(agent, { mode: 'global', task: { command: [`v${index}`] } })
      else if (what === 'obey') cluster.obey()
      else if (what !== 'crash') cluster.apply({ op: 'node.update', id, availability: what })
      else if (task) cluster.observe(task, 'failed')
      cluster.plan()
      const nodes = cluster.tasks(agent).flatMap(({ observed, node }) => (observed === 'running' ? [node] : []))
      if (new Set(nodes).size < nodes.length) return false
    }
    for (const id of ids) {
      cluster.nodeState(id, 'ready')
      cluster.make(id, 'active')
    }
    cluster.settleWithin(600_000)
    return cluster.where(agent) === 'n0 n1 n2'
  })
  await t.resolves(fc.assert(property, { numRuns: 40, seed: 1 }))
})
