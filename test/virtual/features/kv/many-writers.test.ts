/**
 * Tests that concurrent key-value writes stay independent when they are batched: each has its own outcome and version, and is
 * durable. `dumpRaftDir` reads a stopped manager's Raft log. The peers run in virtual time.
 */
import t from 'tap'
import { dumpRaftDir } from '../../../../lib/peer/offline/inspect-raft.js'
import { startCluster } from '../../support.js'

t.test('among 640 writers a bad call fails alone, and the others survive a restart of all managers', async (t) => {
  const { client, managers } = await startCluster(t, { managers: 3, workers: 0 })
  const { term } = await client.clusterStatus()
  const write = (at: number) => client.kv.put(at === 100 ? '' : `key-${at}`, `${at}`, at === 200 ? { ifVersion: 1 } : {})
  await Promise.all([0, 1].map(write))
  const outcomes = await Promise.allSettled(Array.from({ length: 640 }, (_, at) => write(at)))
  t.same(
    outcomes.flatMap((each, at) => (each.status === 'rejected' ? `${at} ${each.reason.code}` : [])),
    ['100 ERR_SKEIN_INVALID_OPTION', '200 ERR_SKEIN_VERSION_CONFLICT'],
  )
  const written = new Map(outcomes.flatMap((each, at) => (each.status === 'fulfilled' ? [[each.value, `key-${at}`]] : [])))
  t.equal(written.size, 638, 'each write has its own version')
  t.equal((await client.clusterStatus()).term, term)

  const leader = managers.find(({ peer }) => peer.leading)!
  await Promise.all(managers.map((each) => each.stop()))
  // The first log entry of a batch holds all its data, and each further put has a one-byte entry. The dump must still show the
  // put for such an entry. A write's version is its log index.
  const { index = 0 } = (await dumpRaftDir(leader.dir)).find((line) => line.sizeBytes === 1 && written.has(line.index ?? 0)) ?? {}
  t.match(await dumpRaftDir(leader.dir, { from: index, to: index }), [{ ops: [`kv.put ${written.get(index)}`] }])

  await Promise.all(managers.map((each) => each.start()))
  const found = new Map<number, string>()
  for await (const { key, version } of leader.peer.kv.list('key-')) found.set(version, key)
  t.same(found, written)
})
