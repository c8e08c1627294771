/**
 * Tests which routed address a task gets when it replaces another in its slot (replica). Redis Cluster finds its members only by
 * their addresses, so a stop-first successor on the same node keeps the address.
 *
 * `RolloutSimulation` runs the service `web` on simulated nodes. The command `crashes` fails after 3 s, `missing` is rejected,
 * `pulls` prepares for 5 minutes, and `streams` takes 10 minutes to stop.
 */
import t from 'tap'
import { isInUse } from '../../../../lib/model/routed/allocate.js'
import { isTerminal } from '../../../../lib/model/tasks/task.js'
import { formatIPv4 } from '../../../../lib/model/traffic/subnet.js'
import { applyCommand } from '../../../../lib/protocol/store/apply.js'
import { snapshotChunksAsync, tablesFromChunks } from '../../../../lib/protocol/store/snapshot.js'
import type { ServiceShape } from '../../../unit/control/orchestrator/bench-cluster.js'
import { RolloutSimulation } from '../../../unit/control/orchestrator/rollout/simulation.js'
import { createRouted, engineNode, onNetwork, report } from './support.js'

/** Runs `command` on a routed network with 24 addresses. `before` has the addresses of its tasks, by slot. */
function routedService(shape: ServiceShape, { command = 'v2', nodes = 1 } = {}) {
  const sim = new RolloutSimulation({ ...shape, task: { image: 'app' } }, { ...engineNode, nodes })
  createRouted(sim, 'net', '10.1.0.0/26')
  for (const node of sim.nodeIds) report(sim, node)
  const deploy = (next: string, changes: ServiceShape = {}) => sim.deploy(next, { ...onNetwork('net'), ...changes })
  const live = () => sim.tasks(sim.id).filter(({ observed }) => !isTerminal(observed))
  const addresses = () => live().map((task) => task.addresses?.net)
  const leases = () => sim.nodeIds.flatMap((node) => sim.tables.routedAddresses('net', node))
  const inUse = () => leases().flatMap((lease) => (isInUse(lease) ? formatIPv4(lease.address) : []))
  deploy(command).run()
  return { sim, deploy, live, addresses, inUse, before: addresses() }
}

for (const [what, shape, nodes] of [
  ['a rolling update', { replicas: 3 }, 1],
  ['a parallel update', { replicas: 3, update: { parallelism: 3 } }, 1],
  ['an update with one task per node', { replicas: 3, placement: { maxPerNode: 1 } }, 3],
  ['an update of a global service', { mode: 'global', update: { parallelism: 3 } }, 3],
  ['an update on a full network', { replicas: 24, update: { parallelism: 3 } }, 1],
] as const)
  for (const [command, phase] of [
    ['v3', 'completed'],
    ['crashes', 'rolled-back'],
    ['missing', 'rolled-back'],
  ] as const)
    t.test(`${what} to "${command}" keeps every address`, async (t) => {
      const { deploy, addresses, inUse, before } = routedService(shape, { nodes })
      t.equal(deploy(command).run().rollout.phase, phase)
      t.same(addresses(), before)
      t.same(inUse().sort(), before.toSorted())
    })

t.test('a successor that is replaced before it starts passes the address on', async (t) => {
  const { deploy, addresses, inUse, before } = routedService({})
  deploy('pulls').run(1_000)
  t.same(addresses(), [...before, ...before])
  t.same(deploy('v3').run().serving, ['v3'])
  t.same([addresses(), inUse()], [before, before])
})

t.test('an address is free only when its last task is gone, also on a manager that starts from a snapshot', async (t) => {
  const { sim, deploy, live } = routedService({})
  deploy('pulls').run(1_000)
  const tasks = live()
  for (const tables of [await tablesFromChunks(snapshotChunksAsync(sim.tables)), sim.tables]) {
    const counts = tasks.map(({ handle, node }) => {
      const ops = [{ op: 'tasks.remove', tasks: [handle] }] as const
      applyCommand(tables, { requestId: `remove ${handle}`, atMs: sim.nowMs, by: 'test', ops }, 10_000 + handle)
      return tables.routedAddresses('net', node!).filter(isInUse).length
    })
    t.same(counts, [1, 0])
  }
})

t.test('a predecessor that hangs in its stop passes the address to every later attempt', async (t) => {
  const { sim, deploy, live, addresses, inUse, before } = routedService({}, { command: 'streams' })
  deploy('v3').run(200_000)
  sim.observe(live()[1]!, 'failed')
  sim.run(100_000)
  t.same(addresses(), [...before, ...before])
  sim.run()
  t.same([addresses(), inUse()], [before, before])
})

t.test('a start-first successor gets another address, also when it replaces a stop-first one', async (t) => {
  const { deploy, addresses, inUse } = routedService({})
  deploy('pulls').run(1_000)
  deploy('v3', { update: { order: 'start-first' } }).run(1_000)
  t.equal(inUse().length, 2)
  t.same(addresses(), inUse())
})

t.test('a canary and the task beside it have their own addresses, also after a crash', async (t) => {
  const { sim, deploy, live, addresses, before } = routedService({})
  deploy('v3', { update: { order: 'start-first', canary: { promote: 'manual' } } }).run(20_000)
  const [, canary] = addresses()
  t.not(canary, before[0])
  sim.observe(live()[0]!, 'failed')
  sim.run(20_000)
  t.same(addresses(), [canary, ...before])
})

t.test('a waiting canary gets its own address and starts when the order changes to start-first', async (t) => {
  const { sim, deploy, inUse } = routedService({ replicas: 2 })
  const canary = { promote: 'manual' } as const
  deploy('pulls', { update: { order: 'stop-first', canary } }).run(1_000)
  deploy('pulls', { update: { order: 'start-first', canary } }).run()
  t.same(sim.serving, ['v2', 'pulls', 'v2'])
  t.equal(inUse().length, 3)
})

t.test('a successor that joins a second network keeps its address on the first', async (t) => {
  const { sim, deploy, live, before } = routedService({})
  createRouted(sim, 'other', '10.2.0.0/26')
  deploy('v3', onNetwork('other', 'net')).run()
  t.same(live()[0]?.addresses?.net, before[0])
  t.match(live()[0]?.addresses?.other, /^10\.2\./)
})

t.test('a successor on another node gets an address of that node', async (t) => {
  const { sim, live, addresses, inUse, before } = routedService({}, { nodes: 2 })
  sim.drain(sim.tables.node(live()[0]!.node!)!.name).run()
  t.notSame(addresses(), before)
  t.same(inUse(), addresses())
})
