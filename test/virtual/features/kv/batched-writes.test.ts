/** Tests that small writes which share a call and a Raft command behave as they do alone. The peers run in virtual time. */
import t from 'tap'
import { Store } from '../../../../lib/protocol/store/store.js'
import { RaftRunner } from '../../../../lib/raft/runner/index.js'
import { leaderOf, split } from '../../../cluster/test-nodes.js'
import { testSmallWrites } from '../../../support/small-writes.js'
import { connect, eventually, pass, startCluster, startPeer } from '../../support.js'

const countUp = (length: number): number[] => Array.from({ length }, (_, at) => at + 1)
const codesOf = (results: readonly PromiseSettledResult<unknown>[]): string[] =>
  results.map((each) => (each.status === 'fulfilled' ? 'ok' : each.reason.code))

t.test('small writes share a command and keep their own results, wherever the app runs', async (t) => {
  const cluster = await startCluster(t, { managers: 3, workers: 1 })
  await cluster.client.namespaces.create({ name: 'shop' })
  const leader = await leaderOf(cluster)
  const apps = {
    leader: leader.peer,
    follower: cluster.managers.find((each) => each !== leader)!.peer,
    worker: cluster.workers[0]!.peer,
    client: cluster.client,
    tenant: cluster.client.namespace('shop'),
  }
  // Its second argument has an entry for each write after the first.
  const batches = t.capture(RaftRunner.prototype, 'proposeRun', RaftRunner.prototype.proposeRun)
  for (const [name, app] of Object.entries(apps)) {
    await testSmallWrites(t, app, name)
    batches()
    await Promise.all(countUp(20).map((at) => app.kv.increment(`key${at}`)))
    const locks = await Promise.all(countUp(20).map((at) => app.locks.acquire(`lock${at}`)))
    await Promise.all(locks.map((lock) => lock.release()))
    t.same(
      batches().map(({ args }) => 1 + args[1].length),
      [20, 20, 20],
      `${name}: the increments, the claims and the releases`,
    )
  }
})

t.test('increments and locks apply exactly once while the leader is cut off again and again', async (t) => {
  const cluster = await startCluster(t)
  const { client, managers } = cluster
  const sums: number[] = []
  for (const round of countUp(3)) {
    const leader = await leaderOf(cluster)
    const others = managers.filter((each) => each !== leader)
    const { kv, locks } = others[0]!.peer
    await (await locks.acquire('warm', { leaseMs: 60_000 })).release()
    // The leader is cut off as soon as it has applied the batch, and before it responds.
    const original = Store.prototype.submitAll
    const cut = Promise.withResolvers<() => void>()
    const { restore } = t.capture(
      Store.prototype,
      'submitAll',
      async function (this: Store, ...args: Parameters<typeof original>) {
        restore()
        const outcomes = await original.apply(this, args)
        cut.resolve(split([leader], others))
        return outcomes
      },
    )
    const o = { deadlineMs: 60_000 }
    const increments = () => Promise.all(countUp(30).map(() => kv.increment('n', 1, o)))
    const claims = () => Promise.all(countUp(30).map((at) => locks.acquire(`lock${at}`, { leaseMs: 60_000 })))
    const [held, added] = round === 2 ? [await claims(), await increments()] : [[], await increments()]
    sums.push(...added)
    t.not(await leaderOf({ managers: others }), leader)
    const heal = await cut.promise
    heal()
    await Promise.all(held.map((lock) => lock.release()))
    await pass(5_000)
    t.same((await client.locks.list()).items, [], 'no claim was added twice')
  }
  t.same(sums, countUp(90))
  t.equal(await client.kv.getText('n'), '90')
})

t.test('a quota refuses only the writes beyond it, and a namespace sees only its own', async (t) => {
  const peer = await startPeer(t, {})
  await peer.namespaces.create({ name: 'shop', quota: { keys: 2, locks: 2 } })
  const { kv, locks } = peer.namespace('shop')
  const over = 'ERR_SKEIN_OVER_QUOTA'
  const increments = [...['a', 'b', 'c', 'a'].map((key) => kv.increment(key)), peer.kv.increment('c')]
  t.same(codesOf(await Promise.allSettled(increments)), ['ok', 'ok', over, 'ok', 'ok'])
  t.same([await kv.getText('a'), await peer.kv.getText('a')], ['2', undefined])
  t.same(codesOf(await Promise.allSettled(['a', 'b', 'c'].map((name) => locks.acquire(name)))), ['ok', 'ok', over])
  await Promise.all([peer.kv.increment('x', 5, { requestId: 'same' }), peer.kv.increment('y')])
  const again = await Promise.all([kv.increment('a', 1, { requestId: 'same' }), kv.increment('b')])
  t.same(again, [3, 2], "a request id of another namespace does not reveal that namespace's result")
})

t.test('a key without the role is refused each write, and the audit trail names each method', async (t) => {
  const peer = await startPeer(t, { listen: '127.0.0.1:0' })
  const client = await connect((await peer.access.create({ name: 'reader', role: 'viewer' })).key)
  t.teardown(() => client.stop())
  const refused = (method: string) => ({ reason: { code: 'ERR_SKEIN_FORBIDDEN', detail: { verb: `control.${method}` } } })
  t.match(await Promise.allSettled([client.kv.increment('a'), client.kv.put('b', 'v')]), [
    refused('kv.increment'),
    refused('kv.put'),
  ])
  await eventually('both are recorded', async () => {
    const actions = (await Array.fromAsync(peer.audit())).map(({ action }) => action)
    return actions.includes('kv.increment') && actions.includes('kv.put')
  })
  t.equal(await peer.kv.get('a'), undefined)
})
