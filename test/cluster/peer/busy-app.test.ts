// Tests an app that makes more concurrent calls than the cluster accepts, and an app whose manager has lost its quorum.
import t from 'tap'
import { connect } from '../../../lib/index.js'
import { methodNames, traitsOf } from '../../../lib/protocol/contract/control.js'
import { eventually, freshDir, startPeer } from '../../support/cluster.js'

t.setTimeout(600_000)
const leader = await startPeer(t, { name: 'a', dir: freshDir(t) })
const worker = await startPeer(t, { name: 'w', join: await leader.invite('worker') })

await t.test(
  'an app that saturates its connection, and retries rejected calls at once, still acquires and keeps a lock',
  async (t) => {
    await using client = await connect(await leader.invite('manager'))
    await client.services.create({ name: 'quiet', task: { command: ['true'] }, mode: { replicas: 0 } })
    const openStream = () => client.services.logs('quiet', { follow: true })[Symbol.asyncIterator]().next()
    // These wait for a line, so the first to end is the one beyond the connection's limit of open streams.
    await t.rejects(Promise.race(Array.from({ length: 1_025 }, openStream)), { code: 'ERR_SKEIN_BUSY' })
    await using lock = await client.locks.acquire('held')
    const [endMs, codes] = [performance.now() + 10_000, new Set<string>()]
    while (performance.now() < endMs) await openStream().catch(({ code }) => codes.add(code))
    t.same([...codes], ['ERR_SKEIN_BUSY'])
    t.equal(lock.signal.reason, undefined)
    t.equal(await client.kv.get('key'), undefined, 'other calls go on')
  },
)

await t.test('a burst of writes waits and is applied in order', async (t) => {
  for (const peer of [worker, leader]) {
    const sums = await Promise.all(Array.from({ length: 3_000 }, () => peer.kv.increment(peer.name, 1, { deadlineMs: 120_000 })))
    t.ok(sums.every((sum, at) => sum === at + 1))
  }
})

await t.test('every lock of a burst is granted, and other calls still succeed', async (t) => {
  const burst = Promise.all(Array.from({ length: 3_000 }, (_, at) => worker.locks.acquire(`lock-${at}`, { deadlineMs: 120_000 })))
  for (let count = 1; count <= 5; count++) t.equal(await worker.kv.increment('visits'), count)
  await Promise.all((await burst).map((lock) => lock.release()))
  t.same((await worker.locks.list()).items, [])
})

await t.test(
  'without a quorum, reads are marked stale or rejected, and the writer of an ephemeral key is notified',
  async (t) => {
    const second = await startPeer(t, { name: 'b', dir: freshDir(t), managers: 2, join: await leader.invite('manager') })
    await eventually('two voters', async () => leader.status().quorum.voters === 2)
    await leader.secrets.create({ name: 'password', data: 'right' })
    await leader.services.create({ name: 'web', task: { command: ['true'] }, mode: { replicas: 0 } })
    const lost = new Promise((resolve) => worker.kv.onLost(resolve))
    // An ephemeral key lasts only while its writer can renew a lease, which needs a quorum.
    await worker.kv.put('present/w', '', { ephemeral: true })
    await second.stop()
    await eventually('the quorum is lost', async () => (await leader.nodes.list()).stale)
    const rejected = { code: 'ERR_SKEIN_NO_QUORUM' }
    await Promise.all([
      t.rejects(leader.secrets.matches('password', 'wrong'), rejected),
      t.rejects(leader.services.get('absent'), rejected),
      t.rejects(
        leader
          .events({ since: new Date(Date.now() + 60_000) })
          [Symbol.asyncIterator]()
          .next(),
        rejected,
      ),
      t.resolveMatch(leader.services.get('web'), { stale: true }),
      t.rejects(leader.stacks.get('unknown'), { code: 'ERR_SKEIN_NO_QUORUM' }),
      t.resolveMatch(leader.services.versions('web'), [{ stale: true }]),
      t.resolveMatch(lost, { code: 'ERR_SKEIN_LEASE_LOST' }),
    ])
    // `stale: 'marked'` declares that an RPC may return outdated data, flagged as such, without a quorum. These methods must not.
    t.same(
      methodNames.filter((method) => /^kv\.|matches|query/.test(method) && traitsOf(method).stale === 'marked'),
      [],
    )
  },
)
