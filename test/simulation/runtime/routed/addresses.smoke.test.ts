/**
 * Tests address allocation on routed networks, where each task has its own IP address and nodes are connected by WireGuard. A
 * subnet is split into blocks, each owned by one node. A released block passes to another node only after the network's nodes
 * have confirmed that they dropped its old route.
 *
 * `BenchCluster` simulates a cluster, and `plan()` runs the leader's planners. `report` submits a node's network status, which by
 * default confirms that it has applied its latest routing plan.
 */
import t from 'tap'
import { routedPlanOf } from '../../../../lib/control/dispatcher/routed-plans.js'
import { chooseSubnets } from '../../../../lib/control/manager/api/routed-networks.js'
import { type AddressLease, allocateAddress } from '../../../../lib/model/routed/allocate.js'
import { checkRoutedEngine, checkRoutedPool } from '../../../../lib/model/routed/network.js'
import { subnetOf } from '../../../../lib/model/traffic/subnet.js'
import { placementBlocker, summaryOf } from '../../../../lib/scheduler/index.js'
import { BenchCluster } from '../../../unit/control/orchestrator/bench-cluster.js'
import { createRouted, engineNode, onNetwork, report } from './support.js'

/** A cluster of `count` nodes with the routed network `net`, whose subnet has three blocks of eight addresses. */
function clusterWithSmallSubnet(count: number) {
  const cluster = new BenchCluster()
  const nodes = cluster.nodes(count, engineNode)
  createRouted(cluster, 'net', '10.1.0.0/26')
  for (const node of nodes) report(cluster, node)
  // Creates a service on `net`, optionally pinned to the node with the index `node`, and returns its id.
  const add = (name: string, replicas: number, node?: number): string => {
    const constraints = node === undefined ? [] : [`node.id == ${nodes[node]}`]
    const id = cluster.service(name, { ...onNetwork('net'), replicas, placement: { constraints } })
    cluster.plan()
    return id
  }
  const addresses = (id: string): string[] => {
    cluster.plan()
    return cluster.meantToRun(id).flatMap((task) => task.addresses?.net ?? [])
  }
  // The explanation of why the service's tasks are pending.
  const why = (id: string): string => summaryOf(placementBlocker(cluster.tables, cluster.tables.service(id)!)!)
  const remove = (id: string): void => {
    cluster.apply({ op: 'service.remove', id })
    for (const task of cluster.tasks(id)) cluster.observe(task, 'shutdown')
    cluster.plan()
  }
  return { cluster, nodes, add, addresses, why, remove }
}

t.test('a slot gets its last address, and another slot the one that was unused longest', async (t) => {
  const subnet = subnetOf('0.0.0.0/26')
  // When each slot (replica) of service `a` released its address. Slot N had the address 8 + N, and slot 1 still uses its own.
  const released = [50, undefined, 20, 90, 30, 40, 60, 70]
  const leases = released.map((releasedAt, slot) => ({ address: 8 + slot, service: 'a', slot, releasedAt }) as AddressLease)
  const blocks = [{ network: 'net', subnet: '', index: 1, node: 'n' }]
  const space = { subnet, blocks, confirmedAt: 0, isFrozen: false, leasesOf: () => leases }
  t.same(allocateAddress(space, 'n', { service: 'a', slot: 3 }), { address: 11 })
  t.same(allocateAddress(space, 'n', { service: 'a', slot: 1 }), { address: 10 }, 'its predecessor still runs')
  t.same(allocateAddress(space, 'n', { service: 'b', slot: 3 }), { address: 10 })
})

t.test('a full network leaves tasks pending, with the cause and the remedy', async (t) => {
  const { add, addresses, why } = clusterWithSmallSubnet(2)
  const web = add('web', 30)
  t.equal(new Set(addresses(web)).size, 24)
  t.match(why(web), /net has no free address: all 3 blocks of 8 addresses in 10.1.0.0\/26 are taken; .* larger subnet/)
})

t.test('an empty block passes to another node once all nodes of the network have confirmed', async (t) => {
  const { cluster, nodes, add, addresses, why, remove } = clusterWithSmallSubnet(3)
  add('other', 1, 1)
  remove(add('big', 16, 0))
  const late = add('late', 1, 2)
  t.match(why(late), /old addresses may still be in use on n\d, n\d; .* skein node rm/)
  report(cluster, nodes[0]!)
  t.equal(addresses(late).length, 0)
  t.equal(addresses(add('back', 1, 0)).length, 1, 'the former owner waits for nobody')
  report(cluster, nodes[1]!)
  t.equal(addresses(late).length, 1)
})

t.test('tasks avoid the nodes that cannot route, and say why', async (t) => {
  const { cluster, nodes, add, addresses, why } = clusterWithSmallSubnet(2)
  /** An `obstacle` prevents all routing on a node, and a clash affects one network. */
  report(cluster, nodes[0]!, { obstacle: 'wg is missing; install wireguard-tools' })
  report(cluster, nodes[1]!, { clashes: [{ network: 'net', why: 'it overlaps eth1' }] })
  const web = add('web', 2)
  for (const reason of [/\(n0\) .*install wireguard-tools/, /\(n1\) .*overlaps eth1/]) t.match(why(web), reason)
  report(cluster, nodes[1]!)
  t.equal(addresses(web).length, 2)
})

t.test('only nodes that share a network are peers, and a removed node is dropped', async (t) => {
  const { cluster, nodes, add } = clusterWithSmallSubnet(3)
  // The number of WireGuard peers in each node's routing plan.
  const peers = () => nodes.map((node) => routedPlanOf(cluster.tables, node)?.peers.length)
  add('a', 1, 0)
  add('b', 1, 1)
  t.same(peers(), [1, 1, 0])
  cluster.nodeState(nodes[1]!, 'down')
  t.same(peers(), [1, 1, 0])
  cluster.apply({ op: 'node.remove', id: nodes[1]! })
  t.same(peers(), [0, undefined, 0])
  t.throws(() => report(cluster, nodes[2]!, { publicKey: `key of ${nodes[0]}` }), /n0 already has this WireGuard key/)
})

t.test('after a recovery from older state, no block is given out until the nodes have reported', async (t) => {
  const { cluster, nodes, add, addresses } = clusterWithSmallSubnet(3)
  add('a', 1, 0)
  cluster.apply({ op: 'cluster.recover', keep: cluster.node('manager', { role: 'manager' }) })
  t.equal(addresses(add('b', 1, 0)).length, 1, 'a node goes on using its own block')
  const web = add('web', 1, 1)
  for (const node of nodes.slice(0, 2)) report(cluster, node)
  t.equal(addresses(web).length, 0)
  cluster.apply({ op: 'node.remove', id: nodes[2]! })
  t.equal(addresses(web).length, 1)
})

t.test('a removed network keeps its subnet until its nodes confirm, and then leaves no row', async (t) => {
  const { cluster, nodes, add, remove } = clusterWithSmallSubnet(2)
  const { tables } = cluster
  remove(add('a', 1, 0))
  cluster.apply({ op: 'network.remove', id: 'net' })
  t.throws(() => createRouted(cluster, 'next', '10.1.0.0/24'), /used by a removed network .* on n0/)
  report(cluster, nodes[0]!)
  t.same([tables.routedBlocks(), tables.routedNodes(), tables.routedAddresses('net', nodes[0]!)], [[], [], []])
  t.equal(routedPlanOf(tables, nodes[0]!), undefined)
  t.doesNotThrow(() => createRouted(cluster, 'next', '10.1.0.0/24'))
})

t.test('subnets avoid each other and what the hosts use', async (t) => {
  const { cluster } = clusterWithSmallSubnet(0)
  const named = (count: number) => Array.from({ length: count }, (_, at) => ({ name: `net${at}` }))
  const route = [{ subnet: '10.0.0.0/8', user: 'a route on h2' }]
  t.equal(new Set(chooseSubnets(cluster.tables, named(256), [])).size, 256)
  t.throws(() => chooseSubnets(cluster.tables, named(257), []), /pool 10.192.0.0\/12 has no free subnet; .*set-pool/)
  t.throws(() => chooseSubnets(cluster.tables, named(1), route), /because 10.0.0.0\/8 is used by a route on h2/)
  t.throws(() => chooseSubnets(cluster.tables, [{ name: 'a', engine: { subnet: '10.7.0.0/24' } }], route), /a route on h2/)
  t.throws(
    () => cluster.apply({ op: 'network.create', id: 'p', name: 'p', labels: {}, engine: { subnet: '10.1.0.0/16' } }),
    /a routed network/,
  )
  cluster.apply({ op: 'routed.pool', routedPool: '172.30.0.0/20' })
  t.same(chooseSubnets(cluster.tables, named(1), route), ['172.30.0.0/20'])
})

t.test('settings that cannot work are refused', async (t) => {
  for (const [engine, message] of [
    [{ existing: 'proxy' }, /did not create/],
    [{ driverOptions: { 'com.docker.network.bridge.enable_icc': 'false' } }, /enable_icc/],
    [{ driverOptions: { 'com.docker.network.bridge.name': 'mine' } }, /names the bridges/],
    [{ driverOptions: { 'com.docker.network.driver.mtu': '1420; reboot' } }, /an MTU from/],
    [{ subnet: '10.0.0.0/27' }, /to \/26/],
    [{ subnet: '127.1.0.0/16' }, /reserved/],
  ] as const)
    t.throws(() => checkRoutedEngine(engine), message)
  t.throws(() => checkRoutedPool('10.0.0.0/21'), /to \/20/)
})

t.test('a namespace needs a quota', async (t) => {
  const { cluster } = clusterWithSmallSubnet(0)
  const op = { op: 'network.create', id: 'x', name: 'x', labels: {}, routedSubnet: '10.2.0.0/20', namespace: 'team' } as const
  cluster.apply({ op: 'namespace.create', id: 'team', name: 'team', labels: {} })
  t.throws(() => cluster.apply(op), /quota routedNetworks/)
  cluster.apply({ op: 'namespace.update', name: 'team', labels: {}, settings: { quota: { routedNetworks: 1 } } }, op)
})
