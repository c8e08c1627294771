/**
 * Tests that an idle namespace causes no gossip. A manager joins the gossip scope (the separately replicated set of endpoints) of
 * a namespace's network only while it has tasks. `submit` applies operations to a real store, and `found` is the operation that
 * bootstraps the cluster.
 */
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { Gossip } from '../../../../lib/overlay/gossip/index.js'
import { NetworkGossip, type NetworkGossipOptions } from '../../../../lib/peer/discovery/network-gossip.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { found, newestLevel, node, openHarness } from '../../protocol/store/harness.js'

t.test('a namespace has a gossip scope only while it has tasks', async (t) => {
  const { store, submit } = await openHarness()
  const [service, worker] = ['web000000000', 'node00000000']
  await submit(found, newestLevel)
  await submit(...node(worker))
  await submit(
    ...Array.from({ length: 1_000 }, (_, at): Op => ({ op: 'namespace.create', id: `id${at}`, name: `n${at}`, labels: {} })),
  )
  const clock = new ManualClock()
  const gossip = new Gossip({ self: 'm1', epoch: 1, clock, random: seededRandom(1), send: () => true, accepts: () => true })
  const [scopes, join, leave] = [new Set<string>(), gossip.join.bind(gossip), gossip.leave.bind(gossip)]
  gossip.join = (scope, options) => {
    scopes.add(scope)
    return join(scope, options)
  }
  gossip.leave = (scope) => {
    scopes.delete(scope)
    return leave(scope)
  }
  const pool = { link: () => undefined } as unknown as NetworkGossipOptions['pool'] // only the part that is used
  const networks = new NetworkGossip({ node: 'm1', role: 'manager', gossip, pool, clock, managers: () => [] })
  networks.followStore(store, () => true)
  t.teardown(() => networks.stop())
  t.strictSame([...scopes], ['network:default'])

  await submit({ op: 'service.create', id: service, namespace: 'n7', spec: { name: 'web', task: { image: 'web' } } })
  await submit({ op: 'tasks.create', service, specVersion: 1, slotFrom: 1, slotTo: 1, desired: 'running' })
  const tasks = [...store.view().tasks()].map(({ handle }) => handle)
  await submit({ op: 'tasks.assign', tasks, nodes: [worker] })
  clock.advance(60_000)
  t.strictSame([...scopes], ['network:default', 'network:id7'])
  await submit({ op: 'tasks.observe', updates: tasks.map((task) => ({ task, state: 'failed', message: '' })) })
  clock.advance(60_000)
  t.strictSame([...scopes], ['network:default'])
})
