/**
 * Tests the built-in alert ("problem") for frequent unplanned leader elections. Three managers run in virtual time: `pass(ms)`
 * advances it, and `split` partitions the network.
 */
import t from 'tap'
import { areReady, leaderOf, split } from '../../../cluster/test-nodes.js'
import { eventually, pass, startCluster } from '../../support.js'

t.test('frequent failovers are a problem, and rolling restarts are not', async (t) => {
  const testCluster = await startCluster(t)
  const settled = async () => {
    await pass(3_000)
    const leader = await leaderOf(testCluster)
    await eventually('all are back', async () =>
      testCluster.managers.every(({ peer }) => peer.status().leader === leader.peer.id),
    )
    await eventually('all are ready', () => areReady(leader.peer, 3))
    return leader
  }
  for (let count = 0; count < 6; count++) {
    const leader = await settled()
    await leader.stop()
    await leader.start()
  }
  const actions: string[] = []
  for await (const { kind, action } of (await settled()).peer.events()) if (kind === 'leader') actions.push(action)
  // The first election and the six planned handovers are all recorded as ordinary.
  // One more follows if the first successor loses a tie in age, which its random id decides.
  t.match(actions.join(' '), /^elected( elected){6,7}$/)

  for (let count = 0; count < 6; count++) {
    const leader = await settled()
    const managers = testCluster.managers.filter((each) => each !== leader)
    const heal = split([leader], managers)
    await leaderOf({ managers })
    heal()
  }
  const { peer } = await settled()
  t.match(
    (await peer.problems()).items.find(({ id }) => id === 'elections'),
    { detail: /^6 unplanned elections/ },
  )
  // `watch` is doctor's warning level.
  t.match(
    (await peer.doctor()).findings.find(({ check }) => check === 'elections'),
    { state: 'watch' },
  )
})
