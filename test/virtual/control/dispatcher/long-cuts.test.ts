/**
 * Tests network partitions that outlast the failure detection timeouts: heartbeat 1 s, grace period 3 s, tolerance for a paused
 * node 30 s, and the "brake" of 60 s. The brake holds back rescheduling when many nodes become unresponsive together.
 *
 * `pass(ms)` advances virtual time. The fault 'silent' drops a node's traffic, and `split` partitions two groups. `attempts`
 * lists the task ids on record. `begun` and `executing` are the tasks that nodes have really started and still run.
 */
import t from 'tap'
import type { Peer } from '../../../../lib/index.js'
import { anyPeer } from '../../../../lib/overlay/transport/index.js'
import { areReady, attempts, deployWeb, leaderOf, membersOf, split, type TestNode } from '../../../cluster/test-nodes.js'
import { clock, eventually, pass, startCluster } from '../../support.js'

const pauseToleranceMs = 30_000

/** The state and message that `peer` has on record for each of these nodes. */
async function statesOf(peer: Peer, of: readonly TestNode[]): Promise<readonly string[]> {
  const { items } = await peer.nodes.list()
  return of.map(({ name }) => {
    const node = items.find((each) => each.name === name)
    return `${node?.state}: ${node?.why}`
  })
}

/** Whether the brake keeps all these nodes from being declared down. */
const areHeld = async (peer: Peer, silent: readonly TestNode[]): Promise<boolean> =>
  (await statesOf(peer, silent)).every((message) => message.startsWith('degraded: unresponsive along with many other nodes'))

const executing = (nodes: readonly TestNode[]): readonly string[] => nodes.flatMap((node) => [...node.executing]).sort()
/** Maps task ids to `<service>.<slot>`. */
const slotsOf = (tasks: readonly string[]): readonly string[] => tasks.map((id) => id.replace(/\.[0-9]+$/, '')).sort()
const begun = (nodes: readonly TestNode[]): readonly string[] => nodes.flatMap((node) => node.begun).sort()

t.test(
  'when three of seven nodes fall silent together nothing is moved, under this leader or the next, and nothing when they are back',
  async (t) => {
    const passed = (endMs: number): Promise<void> => pass(endMs - clock.now())
    const testCluster = await startCluster(t, { managers: 3, workers: 4 })
    const old = await leaderOf(testCluster)
    await deployWeb(old, 14)
    const before = await attempts(old.peer)
    const begunBefore = begun(testCluster.nodes)
    const silent = testCluster.workers.slice(0, 3)
    t.ok(executing(silent).length > 0, 'there are tasks to be moved')
    // A single silent node would be declared down by this time.
    const pastToleranceMs = pauseToleranceMs + 3_000

    const aloneUntilMs = clock.now() + pastToleranceMs
    for (const { faults } of silent) faults.set(anyPeer, 'silent')
    await eventually('they are held', () => areHeld(old.peer, silent))
    await passed(aloneUntilMs)
    t.ok(await areHeld(old.peer, silent), 'still held after the timeout for a single node')
    t.same(await attempts(old.peer), before)

    old.faults.set(anyPeer, 'silent')
    const next = await leaderOf({ managers: testCluster.managers.filter((each) => each !== old) })
    const nextAloneUntilMs = clock.now() + pastToleranceMs
    old.faults.heal(anyPeer)
    await eventually('the old leader follows', async () => old.peer.status().leader === next.peer.id)
    await passed(nextAloneUntilMs)
    t.ok(await areHeld(next.peer, silent), 'still held after the next leader’s timeout')
    t.same(await attempts(next.peer), before)

    for (const { faults } of silent) faults.heal(anyPeer)
    await eventually('all are ready', () => areReady(next.peer, 7))
    await eventually('every node sees all members', async () => testCluster.nodes.every((node) => membersOf(node) === 7))
    t.same(await attempts(next.peer), before, 'the same attempts, and no other')
    t.same(begun(testCluster.nodes), begunBefore, 'no function was begun again')
    t.same(executing(testCluster.nodes), before.running, 'and none was stopped')
  },
)

t.test('a cluster partitioned for longer than every timeout reunites with one running task per slot', async (t) => {
  // The partition lasts about 70 s of virtual time. That covers the grace period (3 s), the pause tolerance (30 s), the brake (60
  // s after the grace period, since three of seven nodes are away) and the rescheduling that follows. No further timeout would
  // expire within ten minutes.
  const testCluster = await startCluster(t, { managers: 3, workers: 4 })
  const leader = await leaderOf(testCluster)
  const follower = testCluster.managers.find((each) => each !== leader) as TestNode
  const awayWorkers = testCluster.workers.slice(0, 2) as [TestNode, TestNode]
  const away = [follower, ...awayWorkers]
  const main = testCluster.nodes.filter((node) => !away.includes(node))
  const [holder] = awayWorkers
  // A task that can only run on one node stays assigned there, however long the node is away.
  await leader.peer.services.create({
    name: 'rooted',
    mode: { replicas: 1 },
    task: { driver: 'inline', command: ['web'] },
    placement: { constraints: [`node.name == ${holder.name}`] },
  })
  await eventually('it runs', async () => holder.executing.size === 1)
  const pinnedTasks = [...holder.executing]
  await deployWeb(leader, 14)
  const [atMain, atAway, slots] = [executing(main), executing(away), slotsOf(executing(testCluster.nodes))]
  t.ok(atMain.length > 0 && atAway.length > pinnedTasks.length, 'both halves have tasks that might move')

  const heal = split(away, main)
  await eventually('the smaller half has no leader', async () => follower.peer.status().leader === undefined)
  await t.rejects(follower.peer.kv.put('who', 'the smaller half', { deadlineMs: 2_000 }), 'and takes no write')
  await leader.peer.kv.put('who', 'the larger half')
  await pass(pauseToleranceMs)
  await eventually('the minority side is marked down', async () =>
    (await statesOf(leader.peer, away)).every((message) => message.startsWith('down')),
  )
  // Wait for the records too, because they decide which of two attempts in a slot is kept.
  await eventually('the majority side runs all movable tasks, and the records agree', async () => {
    const { running } = await attempts(leader.peer)
    return running.length === 14 && running.join() === executing(main).join()
  })
  const during = executing(main)
  t.same(
    atMain.filter((id) => !during.includes(id)),
    [],
    'what ran there goes on',
  )
  t.same(executing(away), atAway, 'the other half goes on with what it was given')

  heal()
  await eventually('all are ready', () => areReady(leader.peer, 7))
  await eventually('every node sees all members', async () => testCluster.nodes.every((node) => membersOf(node) === 7))
  await eventually('each slot has one running task', async () => executing(testCluster.nodes).length === slots.length)
  await eventually('managers follow one leader', async () => {
    const views = testCluster.managers.map(({ peer }) => peer.status())
    return new Set(views.map(({ leader: id, term }) => `${id} ${term}`)).size === 1 && views[0]?.leader !== undefined
  })
  t.equal(testCluster.managers.filter(({ peer }) => peer.leading).length, 1)
  t.same(slotsOf(executing(testCluster.nodes)), slots)
  t.same(executing(main), during, 'no task on the majority side was stopped, started or moved back')
  t.same(executing(away), pinnedTasks, 'what was replaced is stopped; what was not goes on')
  t.same(begun(away), atAway, 'and was not begun again')
  const { running } = await attempts(leader.peer)
  t.same(running, during, 'records say the same')
  // A follower's own tables may be a moment behind its leader's.
  await eventually('the smaller half has what the larger one wrote', async () => {
    const retained = await follower.peer.kv.get('who', { stale: true })
    return retained !== undefined && Buffer.from(retained.value).toString() === 'the larger half'
  })
})
