/**
 * Tests that a cluster survives changed addresses, rolling restarts, short partitions and clock jumps, in virtual time (`pass`).
 * The faults 'deaf', 'mute' and 'silent' drop a node's incoming, outgoing and all traffic. `attempts` lists the task ids of the
 * service `web`, and `membersOf` counts the peers that a node's failure detector sees.
 */
import t from 'tap'
import type { Peer } from '../../../lib/index.js'
import { anyPeer } from '../../../lib/overlay/transport/index.js'
import { areReady, attempts, deployWeb, leaderOf, membersOf, type TestNode } from '../../cluster/test-nodes.js'
import { clock, eventually, pass, startCluster, startPeer, type Teardown } from '../support.js'

/** Starts an unrelated peer on a stopped peer's address, so that the stopped one must choose another port when it restarts. */
async function occupy(t: Teardown, address: string): Promise<void> {
  await startPeer(t, { listen: address })
}

t.test('a manager that comes back at another address is found there, and counts for the quorum', async (t) => {
  const testCluster = await startCluster(t, { managers: 3 })
  const leader = await leaderOf(testCluster)
  const [moved, other] = testCluster.managers.filter((each) => each !== leader) as [TestNode, TestNode]
  const before = moved.peer.address
  await moved.stop()
  await occupy(t, before)
  await moved.start()
  t.not(moved.peer.address, before)
  await eventually('its record says where it is', async () =>
    (await leader.peer.nodes.list()).items.some(({ name, address }) => name === moved.name && address === moved.peer.address),
  )
  // Stop another manager, so that the quorum depends on the one that moved.
  await other.stop()
  await eventually('a write is taken by the two that are left', async () => {
    await leader.peer.kv.put('after', 'the move', { deadlineMs: 2_000 })
    return true
  })
})

t.test('a worker that comes back at another address gets tasks there, and every member knows where it is', async (t) => {
  const testCluster = await startCluster(t, { managers: 1, workers: 2 })
  const [leader, [moved]] = [await leaderOf(testCluster), testCluster.workers as [TestNode, TestNode]]
  await deployWeb(leader, 3)
  const before = moved.peer.address
  await moved.stop()
  await occupy(t, before)
  await moved.start()
  const now = moved.peer.address
  t.not(now, before)
  await eventually('its record says where it is', async () =>
    (await leader.peer.nodes.list()).items.some(
      ({ name, address, state }) => name === moved.name && address === now && state === 'ready',
    ),
  )
  await leader.peer.services.scale('web', 6)
  await eventually('tasks run there again', async () => {
    const { items } = await leader.peer.tasks.list({ service: 'web' })
    return items.some(
      ({ nodeName, observed, desired }) => nodeName === moved.name && observed === 'running' && desired === 'running',
    )
  })
  await eventually('all are members', async () => testCluster.nodes.every((node) => membersOf(node) === 3))
})

t.test('all nodes agree after a rolling restart', async (t) => {
  const testCluster = await startCluster(t, { managers: 3, workers: 2 })
  await deployWeb(await leaderOf(testCluster), 5)
  for (const [at, node] of testCluster.nodes.entries()) {
    await node.stop()
    await node.start()
    const { peer } = await leaderOf(testCluster)
    await peer.kv.put(`round-${at}`, node.name)
  }
  const leader = await leaderOf(testCluster)
  await eventually('five run on five nodes that are ready', async () => {
    const { running } = await attempts(leader.peer)
    return running.length === 5 && (await areReady(leader.peer, 5))
  })
  for (const { peer } of testCluster.managers) {
    await eventually('it has applied every write', async () => (await peer.kv.get('round-4', { stale: true })) !== undefined)
    for (const at of testCluster.nodes.keys()) t.ok(await peer.kv.get(`round-${at}`, { stale: true }))
  }
  await eventually('everybody counts five members', async () => testCluster.nodes.every((node) => membersOf(node) === 5))
  const rows = (peer: Peer): Promise<string> =>
    peer.nodes
      .list()
      .then(({ items }) => JSON.stringify(items.map(({ id, address, state, role }) => [id, address, state, role]).sort()))
  t.equal(
    new Set(await Promise.all(testCluster.nodes.map(({ peer }) => rows(peer)))).size,
    1,
    'all peers report the same node records',
  )
})

t.test('a worker keeps its tasks through a 4 s cut in either or both directions', async (t) => {
  const testCluster = await startCluster(t, { managers: 3, workers: 2 })
  const leader = await leaderOf(testCluster)
  const { peer } = leader
  await deployWeb(leader, 5)
  const before = await attempts(peer)
  const [deaf, mute] = testCluster.workers as [TestNode, TestNode]
  for (const [node, fault] of [
    [deaf, 'deaf'],
    [mute, 'mute'],
    [deaf, 'silent'],
  ] as const) {
    node.faults.set(anyPeer, fault)
    await pass(4_000)
    node.faults.heal(anyPeer)
    await eventually(`${node.name} is ready again`, async () => areReady(peer, 5))
    t.same(await attempts(peer), before, `${fault}: no attempt more, and the same ones run`)
  }
})

t.test('clocks that jump an hour ahead, and then two hours back, change nothing', async (t) => {
  const testCluster = await startCluster(t, { managers: 3, workers: 1 })
  const leader = await leaderOf(testCluster)
  await deployWeb(leader, 4)
  const before = await attempts(leader.peer)
  const { term } = await leader.peer.clusterStatus()
  const trueWallMs = clock.wallMs
  t.teardown(() => {
    clock.wallMs = trueWallMs
  })
  for (const [at, hours] of [1, -1, 0].entries()) {
    clock.wallMs = () => trueWallMs() + hours * 3_600_000
    await leader.peer.kv.put(`jump-${at}`, 'taken')
    // Long enough for heartbeats, probes and gossip to run with the new time.
    await pass(3_000)
    t.ok(await areReady(leader.peer, 4), `${hours} h: all are ready`)
    t.same(await attempts(leader.peer), before, `${hours} h: nothing was restarted`)
    t.equal((await leader.peer.clusterStatus()).term, term, `${hours} h: the same leader`)
    t.ok(
      testCluster.nodes.every((node) => membersOf(node) === 4),
      `${hours} h: nobody was given up`,
    )
  }
})
