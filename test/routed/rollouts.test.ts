import t from 'tap'
import { presentService } from '../../lib/control/manager/api/present/present.js'
import { isProven } from '../../lib/model/tasks/rollout.js'
import { routedMetrics } from '../../lib/peer/status/cluster-metrics.js'
import { World } from '../control/orchestrator/rollout/world.js'
import { createRouted, engineNode, onNetwork, report } from './support.js'

/** Four replicas of `v2` run on two nodes that no longer hear each other. */
function blocked(order: 'stop-first' | 'start-first') {
  const world = new World({ replicas: 4, task: { image: 'app' }, update: { order } }, { ...engineNode, nodes: 2, level: 9 })
  const [one, other] = world.nodeIds as [string, string]
  createRouted(world, 'net', '10.1.0.0/20')
  for (const node of world.nodeIds) report(world, node)
  const deploy = (command: string) => world.deploy(command, onNetwork('net')).run()
  deploy('v2')
  report(world, one, { unreachable: [other] })
  return { world, deploy, other, unblock: () => report(world, one) }
}

for (const order of ['stop-first', 'start-first'] as const) {
  for (const [command, end] of [
    ['v3', 'completed'],
    ['crashes', 'rolled-back'],
    ['hangs', 'rolled-back'],
  ] as const)
    t.test(`${order}: a version that ${command} is judged only once its nodes can meet`, async (t) => {
      const { world, deploy, unblock } = blocked(order)
      t.match(deploy(command).rollout, { phase: 'updating', reason: /n1 and n2 cannot reach each other .* UDP port 7471/ })
      t.same(world.rollout.failed, [])
      t.same(world.serving, ['v2', 'v2', 'v2', 'v2'], 'no member is stopped meanwhile')
      unblock()
      t.equal(world.run().rollout.phase, end)
    })
}

t.test('the monitor period begins again after a repair', async (t) => {
  const { world, other, unblock } = blocked('stop-first')
  unblock()
  world
    .run()
    .deploy('v3', { ...onNetwork('net'), update: { parallelism: 0, monitorMs: 30_000 } })
    .run(10_000)
  report(world, other, { obstacle: 'its routes cannot be set up' })
  t.same(world.run().serving, ['v3', 'v3', 'v3', 'v3'])
  report(world, other)
  t.equal(world.run(20_000).rollout.phase, 'updating')
  t.equal(world.run().rollout.phase, 'completed')
})

t.test('the metrics name a pair until it can meet', async (t) => {
  const { world, unblock } = blocked('stop-first')
  const series = () => routedMetrics(world.tables).skein_network_unreachable
  t.same(series(), [{ labels: { network: 'net', node: 'n1', other_node: 'n2' }, value: 1 }])
  unblock()
  t.same(series(), [])
})

t.test('a node that is down is no broken tunnel', async (t) => {
  const { world, other } = blocked('stop-first')
  const problem = () => presentService(world.tables, world.web).networkProblem
  t.match(problem(), 'routed network net')
  world.nodeState(other, 'down')
  t.equal(problem(), undefined)
})

for (const [restart, phase] of [
  [{}, 'updating'],
  [{ attemptsMax: 1 }, 'rolled-back'],
  [{ when: 'none' }, 'rolled-back'],
] as const)
  t.test(`a crash during an outage leaves the rollout ${phase} with the policy ${JSON.stringify(restart)}`, async (t) => {
    const { world, other, unblock } = blocked('stop-first')
    unblock()
    world
      .run(1_000)
      .deploy('crashes', { ...onNetwork('net'), restart })
      .run(1_000)
    report(world, other, { obstacle: 'its routes cannot be set up' })
    t.equal(world.run().rollout.phase, phase)
    t.ok(world.leastServing >= 3)
  })

t.test('a service on other nodes is rolled back as usual', async (t) => {
  const world = new World(
    { task: { image: 'app' }, placement: { constraints: ['node.name == n3'] } },
    { ...engineNode, level: 9 },
  )
  createRouted(world, 'net', '10.1.0.0/20')
  for (const node of world.nodeIds) report(world, node)
  report(world, world.nodeIds[0]!, { unreachable: [world.nodeIds[1]!] })
  const agent = world.service('agent', { ...onNetwork('net'), mode: 'global' })
  t.equal(world.run().deploy('crashes', onNetwork('net')).run().rollout.phase, 'rolled-back')
  t.notOk(isProven(world.tables.service(agent)!), 'a first version that is cut off is not recorded as good')
})
