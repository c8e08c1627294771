/**
 * Nodes regularly check that they can "dial" (open a new connection to) each other, because existing connections can hide a
 * closed firewall. Tests how the results affect `doctor`, the problem list, promotion and demotion. `mayLose` is how many
 * managers can fail without losing the quorum. `pass(ms)` advances virtual time.
 */
import { readFileSync } from 'node:fs'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { pause } from '../../../../lib/base/pause.js'
import type { Peer } from '../../../../lib/index.js'
import type { Transport } from '../../../../lib/overlay/transport/index.js'
import { bootstrapCluster, leaderOf, type TestNode } from '../../../cluster/test-nodes.js'
import { network } from '../../network.js'
import { clock, connect, eventually, freePorts, freshDir, pass, startPeer, type Teardown } from '../../support.js'

/** Like ufw, the firewall drops new connections to the `closed` addresses, and leaves open connections alone. */
async function behindFirewalls(t: Teardown) {
  const closed = new Set<string>()
  const counts = { dials: 0 }
  const transport: Transport = {
    listen: (...args) => network.transport.listen(...args),
    async dial(address, credentials, signal) {
      counts.dials++
      while (closed.has(address) && !signal.aborted) await pause(clock, 1_000, signal)
      return await network.transport.dial(address, credentials, signal)
    },
  }
  const testCluster = await bootstrapCluster(t, 3, 1, { network: { ...network, transport }, options: { logger: silentLogger } })
  const [m1, m2, m3, w1] = testCluster.nodes as [TestNode, TestNode, TestNode, TestNode]
  const allMayLose = (count: number) =>
    eventually(`each manager says that ${count} may be lost`, async () =>
      testCluster.managers.map(({ peer }) => peer.status().quorum).every(({ mayLose, unknown }) => mayLose === count && !unknown),
    )
  await allMayLose(1)
  return { ...testCluster, m1, m2, m3, w1, closed, counts, allMayLose }
}

/**
 * The result of doctor's check `name`, for the question whether `node` may be stopped: `fine`, `watch` (a warning) or `stop` (do
 * not proceed).
 */
const finding = async (peer: Peer, node: string, name: string) =>
  (await peer.doctor({ node })).findings.find(({ check }) => check === name)

t.test('the reported reachability changes when a firewall closes and opens', async (t) => {
  const { m1, m2, m3, closed, allMayLose } = await behindFirewalls(t)
  t.match(await finding(m2.peer, 'm1', 'addresses'), { state: 'fine' })
  closed.add(m2.peer.address).add(m3.peer.address)
  await pass(30_000)
  await allMayLose(0)
  t.equal(m3.peer.status().quorum.why, 'm2 and m3 cannot dial each other')
  t.match(await finding(m2.peer, 'm1', 'quorum'), { state: 'stop' })
  t.match(await finding(m1.peer, 'm1', 'addresses'), { state: 'stop', text: /^w1 cannot connect to any manager except m1/ })
  t.match(await finding(m1.peer, 'm2', 'quorum'), { state: 'fine' })
  await t.rejects(m1.peer.nodes.demote('m1'), { message: /m2 and m3 cannot dial each other/ })
  const listed = async () => (await m1.peer.problems()).items.filter(({ id }) => id.startsWith('dial/')).map(({ title }) => title)
  await eventually('both are listed', async () => (await listed()).length === 2)
  t.same((await listed()).sort(), ['Manager m2 cannot be reached', 'Manager m3 cannot be reached'])
  closed.clear()
  await allMayLose(1)
  await eventually('the problems end', async () => (await listed()).length === 0)
  closed.add(m2.peer.address).add(m3.peer.address)
  t.match(await finding(m1.peer, 'm1', 'quorum'), { state: 'stop' }, 'doctor dials anew')
})

t.test('a new leader still knows that a worker is unreachable, and a restart is not mistaken for a closed port', async (t) => {
  const testCluster = await behindFirewalls(t)
  const { m1, w1, closed, counts } = testCluster
  closed.add(w1.peer.address)
  t.match(await finding(m1.peer, 'w1', 'addresses'), { state: 'watch', text: /^w1 cannot be reached/ })
  await m1.stop()
  await pass(3_000)
  await m1.start()
  await testCluster.allMayLose(1)
  const { peer } = await leaderOf(testCluster)
  await t.rejects(peer.nodes.promote('w1'), { code: 'ERR_SKEIN_PRECONDITION', message: /w1 is unreachable/ })
  closed.clear()
  t.match(await finding(peer, 'm1', 'addresses'), { state: 'fine' })
  await pass(15_000)
  counts.dials = 0
  await pass(30_000)
  t.ok(counts.dials <= 20, `${counts.dials} dials in 30 s of rest; a round has 10`)
})

t.test('a node whose advertised address leads to another node cannot be promoted', async (t) => {
  const m1 = await startPeer(t, { name: 'm1' })
  const join = await m1.invite('worker')
  const w1 = await startPeer(t, { name: 'w1', join })
  await startPeer(t, { name: 'w2', join, advertise: w1.address })
  await startPeer(t, { name: 'w3', join, advertise: m1.address })
  await t.rejects(m1.nodes.promote('w2'), { message: /another node answers at/ })
  await t.rejects(m1.nodes.promote('w3'), { message: /leads back to this peer itself/ })
})

t.test('control.json contains the listening address, not the advertised one', async (t) => {
  const dir = freshDir(t)
  await startPeer(t, { name: 'm1', dir, advertise: `127.0.0.1:${await freePorts(1)}` })
  // control.json tells the local CLI how to connect to the peer.
  await using client = await connect(JSON.parse(readFileSync(`${dir}/control.json`, 'utf8')).url)
  t.equal((await client.clusterStatus()).name, 'm1')
})
