/**
 * Tests that a rollout waits, rather than blaming the new version, while its nodes cannot reach each other on a routed
 * (WireGuard) network.
 *
 * `RolloutSimulation` runs the service `web` on simulated nodes, and `run(ms)` lets time pass, by default 10 minutes. The command
 * `crashes` fails after 3 s, and `hangs` never gets healthy. `report` submits a node's network status, which is healthy by
 * default.
 */
import t from 'tap'
import { presentService } from '../../../../lib/control/manager/api/present/present.js'
import { isProven } from '../../../../lib/model/tasks/rollout.js'
import { routedMetrics } from '../../../../lib/peer/status/cluster-metrics.js'
import { RolloutSimulation } from '../../../unit/control/orchestrator/rollout/simulation.js'
import { createRouted, engineNode, onNetwork, report } from './support.js'

/** Four replicas of `v2` run on two nodes that can no longer reach each other. */
function partitionedCluster(order: 'stop-first' | 'start-first') {
  const sim = new RolloutSimulation({ replicas: 4, task: { image: 'app' }, update: { order } }, { ...engineNode, nodes: 2 })
  const [one, other] = sim.nodeIds as [string, string]
  createRouted(sim, 'net', '10.1.0.0/20')
  for (const node of sim.nodeIds) report(sim, node)
  const deploy = (command: string) => sim.deploy(command, onNetwork('net')).run()
  deploy('v2')
  report(sim, one, { unreachable: [other] })
  return { sim, deploy, other, unblock: () => report(sim, one) }
}

for (const order of ['stop-first', 'start-first'] as const) {
  for (const [command, end] of [
    ['v3', 'completed'],
    ['crashes', 'rolled-back'],
    ['hangs', 'rolled-back'],
  ] as const)
    t.test(`${order}: a version that ${command} is judged only once its nodes can meet`, async (t) => {
      const { sim, deploy, unblock } = partitionedCluster(order)
      t.match(deploy(command).rollout, { phase: 'updating', reason: /n1 and n2 cannot reach each other .* UDP port 7471/ })
      t.same(sim.rollout.failed, [])
      // `serving` lists the command of each task that serves traffic.
      t.same(sim.serving, ['v2', 'v2', 'v2', 'v2'], 'no replica is stopped meanwhile')
      unblock()
      t.equal(sim.run().rollout.phase, end)
    })
}

t.test('the monitor period begins again after a repair', async (t) => {
  const { sim, other, unblock } = partitionedCluster('stop-first')
  unblock()
  sim
    .run()
    .deploy('v3', { ...onNetwork('net'), update: { parallelism: 0, monitorMs: 30_000 } })
    .run(10_000)
  /** An `obstacle` means that the node cannot route at all. It interrupts the 30 s in which new tasks are monitored. */
  report(sim, other, { obstacle: 'its routes cannot be set up' })
  t.same(sim.run().serving, ['v3', 'v3', 'v3', 'v3'])
  report(sim, other)
  t.equal(sim.run(20_000).rollout.phase, 'updating')
  t.equal(sim.run().rollout.phase, 'completed')
})

t.test('the metrics list a pair of nodes until they can reach each other', async (t) => {
  const { sim, unblock } = partitionedCluster('stop-first')
  const series = () => routedMetrics(sim.tables).skein_network_unreachable
  t.same(series(), [{ labels: { network: 'net', node: 'n1', other_node: 'n2' }, value: 1 }])
  unblock()
  t.same(series(), [])
})

t.test('a node that is down does not count as a broken tunnel', async (t) => {
  const { sim, other } = partitionedCluster('stop-first')
  const problem = () => presentService(sim.tables, sim.web).networkProblem
  t.match(problem(), 'routed network net')
  sim.nodeState(other, 'down')
  t.equal(problem(), undefined)
})

// The rollout keeps waiting only if the restart policy lets the crashed task run again.
for (const [restart, phase] of [
  [{}, 'updating'],
  [{ attemptsMax: 1 }, 'rolled-back'],
  [{ when: 'none' }, 'rolled-back'],
] as const)
  t.test(`a crash during an outage leaves the rollout ${phase} with the policy ${JSON.stringify(restart)}`, async (t) => {
    const { sim, other, unblock } = partitionedCluster('stop-first')
    unblock()
    sim
      .run(1_000)
      .deploy('crashes', { ...onNetwork('net'), restart })
      .run(1_000)
    report(sim, other, { obstacle: 'its routes cannot be set up' })
    t.equal(sim.run().rollout.phase, phase)
    // At no time did fewer than three tasks serve.
    t.ok(sim.leastServing >= 3)
  })

t.test('a service on other nodes is rolled back as usual', async (t) => {
  const sim = new RolloutSimulation({ task: { image: 'app' }, placement: { constraints: ['node.name == n3'] } }, engineNode)
  createRouted(sim, 'net', '10.1.0.0/20')
  for (const node of sim.nodeIds) report(sim, node)
  report(sim, sim.nodeIds[0]!, { unreachable: [sim.nodeIds[1]!] })
  const agent = sim.service('agent', { ...onNetwork('net'), mode: 'global' })
  t.equal(sim.run().deploy('crashes', onNetwork('net')).run().rollout.phase, 'rolled-back')
  t.notOk(isProven(sim.tables.service(agent)!), 'a first version that is cut off is not recorded as good')
})
