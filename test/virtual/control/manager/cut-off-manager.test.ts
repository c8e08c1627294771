/**
 * Tests a manager that is partitioned from the other managers. Clients and workers that still reach it must switch to another
 * manager. The peers run in virtual time. `split(a, b)` blocks traffic between two groups of nodes, and returns a function that
 * heals the partition.
 */
import t from 'tap'
import type { Client } from '../../../../lib/index.js'
import { leaderOf, split, type TestCluster, type TestNode } from '../../../cluster/test-nodes.js'
import { connect, eventually, pass, startCluster, type Teardown } from '../../support.js'

async function rolesOf(
  testCluster: TestCluster,
): Promise<{ readonly leader: TestNode; readonly cut: TestNode; readonly third: TestNode }> {
  const leader = await leaderOf(testCluster)
  const [cut, third] = testCluster.managers.filter((each) => each !== leader) as [TestNode, TestNode]
  return { leader, cut, third }
}

/** A client whose URL names all managers, this one first. */
async function clientOf(t: Teardown, { managers }: TestCluster, first: TestNode): Promise<Client> {
  const [token] = (await first.peer.invite('manager')).split('@')
  const others = managers.filter((each) => each !== first)
  const client = await connect(`${token}@${[first, ...others].map(({ peer }) => peer.address).join()}`)
  t.teardown(() => client.stop())
  return client
}

/** Collects the keys that a watch reports, starting with a key written by the leader. */
async function keysReported(
  t: Teardown,
  cluster: Pick<Client, 'watch'>,
  leader: TestNode,
): Promise<{ readonly seen: readonly string[]; end(): Promise<void> }> {
  const stop = new AbortController()
  t.teardown(() => stop.abort())
  const seen: string[] = []
  const watched = (async () => {
    for await (const change of cluster.watch({ kinds: ['kv'], signal: stop.signal }))
      if (change.type === 'set') seen.push(change.object.id)
  })()
  await leader.peer.kv.put('before', '1')
  await eventually('the watch runs', async () => seen.includes('before'))
  const end = (): Promise<void> => {
    stop.abort()
    return watched
  }
  return { seen, end }
}

t.test('calls and watches move from a manager without a leader to one that has one', async (t) => {
  const testCluster = await startCluster(t, { managers: 3, workers: 1 })
  const { leader, cut } = await rolesOf(testCluster)
  const client = await clientOf(t, testCluster, cut)
  t.equal((await client.clusterStatus()).node, cut.peer.id)
  const { seen, end } = await keysReported(t, client, leader)

  const heal = split(
    [cut],
    testCluster.managers.filter((each) => each !== cut),
  )
  await eventually('it is without a leader', async () => (await cut.peer.clusterStatus()).leader === undefined)
  await leader.peer.kv.put('written-meanwhile', '1')
  await eventually('the watch delivers the missed change', async () => seen.includes('written-meanwhile'))
  await client.kv.put('by-client', '1')
  t.equal((await client.nodes.list()).stale, false)
  await (testCluster.workers[0] as TestNode).peer.kv.put('by-worker', '1')
  await eventually('and goes on', async () => seen.includes('by-client') && seen.includes('by-worker'))
  heal()
  await end()
})

t.test('a manager that is cut off only from the leader sends its own calls and watches through another manager', async (t) => {
  const testCluster = await startCluster(t, { managers: 3 })
  const { leader, cut } = await rolesOf(testCluster)
  const { seen, end } = await keysReported(t, cut.peer, leader)
  const heal = split([cut], [leader])
  await eventually('it is without a leader', async () => (await cut.peer.clusterStatus()).leader === undefined)
  await leader.peer.kv.put('written-meanwhile', '1')
  await cut.peer.kv.put('by-its-app', '1')
  t.equal((await cut.peer.nodes.list()).stale, false)
  await eventually('the watch goes on', async () => seen.length >= 3)
  t.same(seen, ['before', 'written-meanwhile', 'by-its-app'], 'each once, in order')
  heal()
  await eventually('it knows the leader again', async () => (await cut.peer.clusterStatus()).leader !== undefined)
  await cut.peer.kv.put('after', '1')
  await eventually('the watch delivers the later change', async () => seen.at(-1) === 'after')
  await end()
})

t.test('without any quorum writes are refused, and watches go on once there is one', async (t) => {
  const testCluster = await startCluster(t, { managers: 3 })
  const { leader, cut, third } = await rolesOf(testCluster)
  const client = await clientOf(t, testCluster, cut)
  const { seen, end } = await keysReported(t, client, leader)
  const heals = [split([cut], [leader, third]), split([leader], [cut, third])]
  await eventually('nobody knows a leader', async () => {
    const all = await Promise.all(testCluster.managers.map(({ peer }) => peer.clusterStatus()))
    return all.every(({ leader }) => leader === undefined)
  })
  await t.rejects(client.kv.put('in-vain', '1'), { code: 'ERR_SKEIN_NO_QUORUM' })
  for (const heal of heals) heal()
  await eventually('writes are taken again', async () => {
    await client.kv.put('after', '1')
    return true
  })
  await eventually('the watch reports the write', async () => seen.includes('after'))
  t.notOk(seen.includes('in-vain'))
  await end()
})

t.test('a leader that is demoted refuses no write', async (t) => {
  const testCluster = await startCluster(t, { managers: 3 })
  const { leader, cut: writer } = await rolesOf(testCluster)
  let isOver = false
  const write = async (name: number): Promise<void> => {
    // If the writer becomes the only voter, its writes need no message, and virtual time would stand still.
    for (let at = 0; !isOver; at++) await Promise.all([writer.peer.kv.put(`${name}/${at}`, '1', { deadlineMs: 60_000 }), pass(1)])
  }
  const writes = Promise.all([1, 2, 3, 4, 5, 6, 7, 8].map(write))
  await writer.peer.nodes.demote(leader.peer.id)
  await eventually('another one leads', async () => testCluster.managers.some((each) => each !== leader && each.peer.leading))
  await eventually('it is a worker', async () => (await writer.peer.nodes.get(leader.peer.id)).role === 'worker')
  isOver = true
  await t.resolves(writes)
})
