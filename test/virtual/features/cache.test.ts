/**
 * Tests the shared cache (`createCache`), which is kept in the leader's memory and bypasses the Raft log. The peers run in
 * virtual time: `pass(ms)` advances it, and `split` partitions the network and returns a function that heals it.
 */
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { silentLogger } from '../../../lib/base/logger.js'
import { createCache } from '../../../lib/features/cache/cache.js'
import { restoreBackup, writeBackup } from '../../../lib/index.js'
import { leaderOf, split, type TestNode } from '../../cluster/test-nodes.js'
import { clock, connect, eventually, freshDir, pass, startCluster, startPeer } from '../support.js'

const MiB = 1024 ** 2

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = []
  for await (const item of items) found.push(item)
  return found.sort()
}

t.test('managers, workers and clients share a cache that never enters the log', async (t) => {
  const testCluster = await startCluster(t, { managers: 3, workers: 1 })
  const leader = (await leaderOf(testCluster)).peer
  const caches = [testCluster.client, ...testCluster.nodes.map(({ peer }) => peer)].map((each) => createCache(each, 'users'))
  const [cache, other] = [caches[0]!, createCache(leader, 'users2', { ttlMs: 1_000 })]
  const value = { at: new Date(5), bytes: Buffer.of(0, 255), text: 'é', none: null }
  for (const [at, each] of caches.entries()) t.equal(await each.set(`k${at}`, value), true)
  for (const each of caches) t.strictSame(await each.getMany(['k0', 'x', 'k4']), [value, undefined, value])

  const images = createCache<Buffer>(leader, 'images')
  for (const when of ['loaded', 'cached'])
    t.equal((await images.getOrSet('logo', () => Buffer.from('png'))).toString('base64'), 'cG5n', `a ${when} Buffer`)

  const { commitIndex } = leader.status()
  const keys = Array.from({ length: 2_500 }, (_, at) => `many/${at}`)
  await Promise.all(keys.map((key) => cache.set(key, key)))
  t.ok(isDeepStrictEqual([await cache.getMany(keys), await all(cache.keys('many/'))], [keys, keys.toSorted()]))
  t.equal(leader.status().commitIndex, commitIndex)
  t.strictSame(await Promise.all([cache.set('o', 1), cache.delete('o'), cache.get('o')]), [true, true, undefined], 'in order')

  await Promise.all([other.set('k0', 0), other.set('long', false, { ttlMs: 5_000 })])
  await cache.clear('many/')
  t.strictSame([await cache.deleteMany(['k0', 'k1', 'x']), await all(cache.keys())], [2, ['k2', 'k3', 'k4']])
  await cache.clear()
  t.strictSame([await all(cache.keys()), await other.getMany(['k0', 'long'])], [[], [0, false]])
  await pass(1_000)
  t.strictSame(await other.getMany(['k0', 'long']), [undefined, false])

  const large = Array.from({ length: 20 }, (_, at) => `large${at}`)
  // The limit for an encoded value is 1 MiB, which these just meet.
  await Promise.all(large.map((key) => cache.set(key, 'x'.repeat(MiB - 5))))
  t.equal((await cache.getMany(large)).join('').length, 20 * (MiB - 5), 'more than a link carries in one message')
  for (const unstorable of ['x'.repeat(MiB), undefined]) {
    await cache.set('k', 'old')
    t.strictSame([await cache.set('k', unstorable), await cache.get('k')], [false, undefined])
  }
})

t.test('bad input is refused at the call, and fails no other call', async (t) => {
  const peer = await startPeer(t, {})
  const cache = createCache(peer, 'c')
  const invalid = { code: 'ERR_SKEIN_INVALID_OPTION' }
  for (const name of ['', 'a/b', 'x'.repeat(129), 5]) t.throws(() => createCache(peer, name as string), invalid)
  t.throws(() => createCache(Promise.resolve(peer) as never, 'c'), invalid)
  t.throws(() => createCache(peer, 'c', { ttl: 5 } as never), invalid)
  const good = cache.set('é'.repeat(256), 1)
  const calls = [
    ...[0, -1, Number.NaN, 1e12, '5'].map((ttlMs) => cache.set('k', 1, { ttlMs: ttlMs as number })),
    cache.set('k', 1, 5_000 as never),
    cache.set('k', new Map()),
    cache.get(5 as never),
    cache.get('\ud800'),
    cache.getMany('k' as never),
    cache.clear({} as never),
    cache.getOrSet('k', 1 as never),
    peer.caches.configure({ cacheBytes: MiB }),
    peer.caches.configure({ cacheBytes: 2 ** 31 }),
  ]
  await Promise.all(calls.map((call) => t.rejects(call, invalid)))
  t.equal(await good, true)
  await t.rejects(cache.get('é'.repeat(257)), { code: 'ERR_SKEIN_TOO_LARGE' })
  await t.rejects(cache.deleteMany(Array(10_001).fill('k')), { code: 'ERR_SKEIN_TOO_LARGE' })
  await t.rejects(cache.set('k', 1, { signal: AbortSignal.abort() }), { code: 'ERR_SKEIN_ABORTED' })
  t.equal(await cache.get('k'), undefined)
  // Too many unsent bytes: the 64th MiB is accepted, and the 65th is refused.
  const burst = await Promise.allSettled(Array.from({ length: 65 }, () => cache.set('k', new Uint8Array(MiB - 5))))
  t.match(burst.slice(63), [{ value: true }, { reason: { code: 'ERR_SKEIN_BUSY' } }])
  await peer.stop()
  await t.rejects(cache.delete('k'), { code: 'ERR_SKEIN_STOPPED' })
})

t.test('callers share a load until its key is written', async (t) => {
  const peer = await startPeer(t, {})
  const cache = createCache<unknown>(peer, 'c')
  const [slow, quitter] = [Promise.withResolvers<string>(), new AbortController()]
  const aborted = cache.getOrSet('k', () => slow.promise, { signal: quitter.signal })
  await pass(10)
  const shared = createCache(peer, 'c').getOrSet('k', () => 'not loaded')
  await pass(10)
  quitter.abort()
  await t.rejects(aborted, { code: 'ERR_SKEIN_ABORTED' })
  await cache.delete('k')
  t.equal(await cache.getOrSet('k', () => 'new', { ttlMs: 500 }), 'new')
  slow.resolve('old')
  t.strictSame([await shared, await cache.getOrSet('k', () => 'not loaded')], ['old', 'new'])
  await pass(500)
  await t.rejects(
    cache.getOrSet('k', () => Promise.reject(new Error('no database'))),
    /no database/,
  )
  for (const value of [undefined, 'x'.repeat(MiB), null]) t.ok((await cache.getOrSet('k', () => value)) === value)
  t.equal(await cache.get('k'), null)
})

t.test('a load that hangs gets no more callers after 10 s', async (t) => {
  const cache = createCache<string>(await startPeer(t, {}), 'c')
  const hung = Promise.withResolvers<string>()
  const first = cache.getOrSet('k', () => hung.promise)
  await pass(10_100)
  t.equal(await cache.getOrSet('k', () => 'second'), 'second')
  hung.resolve('first')
  t.strictSame([await first, await cache.get('k')], ['first', 'second'])
})

t.test('a leader that is cut off serves no old value, and acknowledges no write', async (t) => {
  // A second change of leader, as when the voters shrink, would empty the cache again.
  const testCluster = await startCluster(t, { options: { managers: 3 } })
  const old = await leaderOf(testCluster)
  const others = testCluster.managers.filter((each) => each !== old)
  const [cutOff, cache] = [createCache(old.peer, 'c'), createCache((others[0] as TestNode).peer, 'c')]
  await cache.set('k', 'old')
  const heal = split([old], others)
  const [beganMs, inDoubt] = [clock.now(), cache.set('k', 'new')]
  // The old leader still believes that it leads, but reports a miss after 250 ms.
  t.strictSame([await cutOff.get('k'), old.peer.leading, clock.now() - beganMs], [undefined, true, 250])
  t.equal(await inDoubt, false, 'a set without a response is retried as a delete')
  t.strictSame([await cache.get('k'), await cache.set('k', 'newer')], [undefined, true])
  t.strictSame(await Promise.all([1, 2].map((own) => cutOff.getOrSet('k', () => own))), [1, 1], 'the load began after both calls')
  await t.rejects(cutOff.delete('other'), { code: /^ERR_SKEIN_(NO_QUORUM|OUTCOME_UNKNOWN)$/ })
  heal()
  t.equal(await eventually('a hit', () => cutOff.get('k')), 'newer')
})

t.test('a worker whose link breaks retries its set as a delete', async (t) => {
  const testCluster = await startCluster(t, { managers: 3, workers: 1 })
  const worker = testCluster.workers[0] as TestNode
  const cache = createCache(worker.peer, 'c')
  await cache.set('k', 'old')
  const heal = split([worker], testCluster.managers)
  const inDoubt = cache.set('k', 'new')
  await pass(100)
  for (const { peer } of testCluster.managers) worker.faults.set(peer.id, 'refused')
  await pass(100)
  heal()
  t.strictSame([await inDoubt, await cache.get('k')], [false, undefined])
})

t.test('namespaces share the memory fairly and nothing else, and a purge removes their entries', async (t) => {
  const peer = await startPeer(t, {})
  await peer.caches.configure({ cacheBytes: 2 * MiB })
  for (const name of ['shop', 'blog']) await peer.namespaces.create({ name })
  const clientOf = async (role: 'coordinator' | 'viewer') => {
    const { key } = await peer.namespace('shop').access.create({ name: role, role })
    const client = await connect(key, { logger: silentLogger })
    t.teardown(() => client.stop())
    return client
  }
  const [app, viewer] = [await clientOf('coordinator'), await clientOf('viewer')]
  const [own, shop, blog] = [createCache(peer, 'c'), createCache(app, 'c'), createCache(peer.namespace('blog'), 'c')]
  await Promise.all([own.set('k', 'default'), blog.set('k', 'b'.repeat(600_000))])
  t.equal(await shop.get('k'), undefined)
  for (let count = 0; count < 100; count++) await shop.set(`${count}`, new Uint8Array(100_000))
  // Beside blog's 600 kB, 14 entries of 100 kB fit into 2 MiB. The shop has evicted only its own.
  t.match((await app.caches.status()).items, { length: 1, 0: { namespace: 'shop', entries: 14, evictions: 86 } })
  await shop.clear()
  t.strictSame([await own.get('k'), ((await blog.get('k')) as string).length], ['default', 600_000])
  for (const call of [
    () => createCache(app.namespace('blog'), 'c').get('k'),
    () => createCache(viewer, 'c').get('k'),
    () => app.caches.configure({ cacheBytes: 4 * MiB }),
  ])
    await t.rejects(call(), { code: 'ERR_SKEIN_FORBIDDEN' })

  await peer.namespaces.remove('blog', { purge: true, wait: true })
  await t.rejects(blog.get('k'), { code: 'ERR_SKEIN_NOT_FOUND' })
  await peer.namespaces.create({ name: 'blog' })
  t.equal(await blog.get('k'), undefined)
  t.match(
    (await peer.caches.status()).items.filter(({ namespace }) => namespace === 'blog'),
    { length: 1, 0: { sizeBytes: 0 } },
  )
})

t.test('a backup keeps the cacheBytes setting, but no cache entries', async (t) => {
  const peer = await startPeer(t, {})
  await peer.caches.configure({ cacheBytes: 5 * MiB })
  await createCache(peer, 'c').set('k', 1)
  const [file, dir, passphrase] = [join(freshDir(t), 'backup'), freshDir(t), 'a long passphrase']
  await writeBackup(file, peer.backup({ passphrase }))
  await restoreBackup(file, { dir, passphrase })
  t.strictSame(await (await startPeer(t, { dir })).caches.status(), { cacheBytes: 5 * MiB, items: [] })
})

t.test('while the leader is unresponsive, callers share only a load that began after their call', async (t) => {
  const { managers } = await startCluster(t)
  const cache = createCache<number>(managers[1]!.peer, 'pages')
  const heal = split([managers[1]!], [managers[0]!, managers[2]!])
  const reads: Promise<number>[] = []
  for (; reads.length < 50; await pass(10)) {
    const load = async () => {
      const callsSoFar = reads.length
      await pass(500)
      return callsSoFar
    }
    reads.push(cache.getOrSet('/', load))
  }
  const values = await Promise.all(reads)
  heal()
  t.ok(values.every((callsSoFar, call) => callsSoFar > call))
  t.ok(new Set(values).size <= 3, `${new Set(values).size} loads`)
})
