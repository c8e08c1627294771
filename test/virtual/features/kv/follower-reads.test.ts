/** Tests the reads of keys that a follower answers from its own tables, and the reads that it confirms for the leader. */
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { pick, randomBelow, seededRandom } from '../../../../lib/base/random.js'
import { createCache } from '../../../../lib/features/cache/cache.js'
import { checkHistory, type Operation } from '../../../../lib/lab/sim/linearizability/index.js'
import { bootstrapCluster, leaderOf, split, type TestNode } from '../../../cluster/test-nodes.js'
import { network } from '../../network.js'
import { clock, eventually, pass, startCluster } from '../../support.js'

async function startThree(t: Parameters<typeof startCluster>[0]) {
  const cluster = await startCluster(t, { options: { managers: 3 } })
  const leader = await leaderOf(cluster)
  const [follower, third] = cluster.managers.filter((node) => node !== leader) as [TestNode, TestNode]
  return { leader, follower, third }
}

const metricOf = ({ peer }: TestNode, name: string): number => peer.metrics()[name] as number

t.test('a follower answers reads of keys itself, and sees every earlier write', async (t) => {
  const { leader, follower } = await startThree(t)
  const before = [leader, follower].map((node) => metricOf(node, 'skein_raft_reads_confirmed_total'))
  for (let round = 0; round < 50; round++) {
    const version = await leader.peer.kv.put('k', String(round), { ttlMs: 60_000 })
    t.equal(await follower.peer.kv.getText('k'), String(round))
    t.equal((await follower.peer.kv.read('k')).keyVersion, version)
  }
  const [onLeader, onFollower] = [leader, follower].map(
    (node, at) => metricOf(node, 'skein_raft_reads_confirmed_total') - before[at]!,
  )
  t.ok(onFollower! >= 100 && onLeader! < 20, `${onFollower} reads on the follower, ${onLeader} on the leader`)
})

t.test('a follower’s reads of keys, lists and the cache cost no round of heartbeats', async (t) => {
  const { leader, follower } = await startThree(t)
  const cache = createCache(follower.peer, 'c')
  await cache.set('k', 1)
  for (const read of [() => follower.peer.kv.get('k'), () => follower.peer.services.list(), () => cache.get('k')]) {
    const before = metricOf(leader, 'skein_raft_messages_sent_total')
    for (let count = 0; count < 100; count++) await read()
    const sent = metricOf(leader, 'skein_raft_messages_sent_total') - before
    t.ok(sent < 150, `the leader sent ${sent} messages for 100 reads`)
  }
})

t.test('a follower that is cut off fails its reads in time, and never answers from old data', async (t) => {
  const { leader, follower, third } = await startThree(t)
  await leader.peer.kv.put('k', 'old')
  t.equal(await follower.peer.kv.getText('k'), 'old')
  const heal = split([follower], [leader, third])
  await leader.peer.kv.put('k', 'new')
  for (const deadlineMs of [300, 2_000, 10_000]) {
    const beganMs = clock.now()
    await t.rejects(follower.peer.kv.get('k', { deadlineMs }), { code: /NO_QUORUM|TIMEOUT|UNREACHABLE/ })
    t.ok(clock.now() - beganMs <= deadlineMs + 500, `failed after ${clock.now() - beganMs} ms of ${deadlineMs}`)
  }
  const caller = new AbortController()
  const aborted = follower.peer.kv.get('k', { signal: caller.signal })
  caller.abort()
  await t.rejects(aborted, { code: 'ERR_SKEIN_ABORTED' })
  heal()
  t.equal(await eventually('the follower reads again', () => follower.peer.kv.getText('k').catch(() => undefined)), 'new')
})

t.test('no peer returns a key that expired while there was no leader', async (t) => {
  const { leader, follower, third } = await startThree(t)
  await leader.peer.kv.put('k', 'v', { ttlMs: 3_000 })
  const heals = [split([leader], [follower, third]), split([follower], [third])]
  await pass(6_000)
  const reads = [leader, follower, third].map(({ peer }) =>
    eventually('a read succeeds', () =>
      peer.kv.getText('k').then(
        (text) => ({ text }),
        () => undefined,
      ),
    ),
  )
  for (const heal of heals) heal()
  t.same(await Promise.all(reads), Array(3).fill({ text: undefined }))
})

t.test('a follower soon stops returning a key that has expired by a jump of the leader’s clock', async (t) => {
  // Each node reads `clock` once, and so gets a copy of its own.
  const ownClocks = {
    ...network,
    get clock() {
      return { ...clock }
    },
  }
  const cluster = await bootstrapCluster(t, 3, 0, { network: ownClocks, options: { managers: 3, logger: silentLogger } })
  const leader = await leaderOf(cluster)
  const follower = cluster.managers.find((node) => node !== leader) as TestNode
  await leader.peer.kv.put('k', 'v', { ttlMs: 40_000 })
  await pass(5_000)
  Object.assign(leader.network.clock, { wallMs: () => clock.wallMs() + 45_000 })
  t.equal(await leader.peer.kv.getText('k'), undefined)
  await pass(1_100)
  t.equal(await follower.peer.kv.getText('k'), undefined)
})

t.test('a write on a follower succeeds about one election timeout after the leader falls silent', async (t) => {
  const { leader, follower, third } = await startThree(t)
  await follower.peer.kv.put('k', 'before')
  split([leader], [follower, third])
  const beganMs = clock.now()
  await follower.peer.kv.put('k', 'after')
  t.ok(clock.now() - beganMs <= 1_250, `${clock.now() - beganMs} ms of virtual time`)
})

t.test('reads are linearizable during partitions, handovers and moving votes', async (t) => {
  const random = seededRandom(1)
  const cluster = await startCluster(t)
  const history: Operation[] = []
  // Virtual time stands still during a call, so the order of events serves as the clock.
  let events = 0
  let isOver = false
  const work = async (node: TestNode, client: string): Promise<void> => {
    for (; !isOver; await pass(20 + randomBelow(random, 200))) {
      const [key, invokeUs] = [`k${Math.floor(history.length / 100)}`, ++events]
      const record = (op: 'put' | 'get', value: string | null, ok: true | null) =>
        history.push({ client, op, key, value, ok, invokeUs, returnUs: ok && ++events })
      const value = `${client}-${invokeUs}`
      if (random() < 0.3)
        await node.peer.kv.put(key, value, { deadlineMs: 2_000 }).then(
          () => record('put', value, true),
          () => record('put', value, null),
        )
      else
        await node.peer.kv.getText(key, { deadlineMs: 2_000 }).then(
          (text) => record('get', text ?? null, true),
          () => undefined,
        )
    }
  }
  const clients = cluster.managers.flatMap((node) => [1, 2].map((number) => work(node, `${node.name}.${number}`)))
  for (let round = 0; round < 6; round++) {
    const victim = random() < 0.6 ? await leaderOf(cluster) : (pick(random, cluster.managers) as TestNode)
    const others = cluster.managers.filter((node) => node !== victim)
    if (round % 3 === 2) {
      await victim.stop()
      await pass(1_000)
      await victim.start()
    } else {
      const heal = split([victim], round % 3 === 0 ? others : others.slice(0, 1))
      await pass(500 + randomBelow(random, 4_000))
      heal()
    }
    await pass(1_500)
  }
  isOver = true
  await Promise.all(clients)
  t.ok(history.filter(({ op, value }) => op === 'get' && value !== null).length > 100)
  t.match(checkHistory(history), { outcome: 'linearizable' })
})
