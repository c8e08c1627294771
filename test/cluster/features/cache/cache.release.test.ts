/**
 * Tests the shared cache and large pub/sub messages over real sockets: with the CLI, metrics and an upgrade. `thread: true` runs
 * skein in a worker thread. `ReleaseYard` runs peers of an older release, or of this build (`this`).
 *
 * The feature level numbers the set of features that all managers support, and rises after an upgrade. `level.hold()` keeps it
 * from rising until `level.release()`.
 */

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { releaseLevel } from '../../../../lib/base/version.js'
import { createCache } from '../../../../lib/features/cache/index.js'
import { connect } from '../../../../lib/index.js'
import { lacksRelease } from '../../../support/earlier-releases.js'
import { ReleaseYard } from '../../releases.js'
import { eventually, startPeer } from '../../support.js'

const main = fileURLToPath(new URL('../../../../npm/cli.js', import.meta.url))
const longTimeout = { deadlineMs: 30_000 }
const large = 'x'.repeat(1024 ** 2 - 5)
t.jobs = 2

t.test('a peer and a client with threads share a cache, which an operator sees and resizes', async (t) => {
  const peer = await startPeer(t, { thread: true, monitoring: { listen: '127.0.0.1:0' } })
  const url = await peer.invite('manager')
  const client = await connect(url, { thread: true })
  t.teardown(() => client.stop())
  const skein = async (line: string) =>
    (await promisify(execFile)(process.execPath, [main, ...line.split(' '), '--connect', url])).stdout
  await peer.namespaces.create({ name: 'shop' })
  const [here, there] = [createCache(peer.namespace('shop'), 'c'), createCache(client.namespace('shop'), 'c')]
  const value = { at: new Date(5), bytes: Buffer.of(1) }
  t.strictSame([await here.getOrSet('k', () => value, longTimeout), await there.get('k', longTimeout)], [value, value])

  t.match(await skein('cache resize 2M'), /may use 2/)
  await t.rejects(skein('cache resize 1M'), { message: /2 MiB/ })
  // The cache has room for only one large entry, so `k` and `a` are evicted.
  for (const key of ['a', 'b']) t.equal(await there.set(key, large), true)
  t.match(await skein('cache show'), /^shop: .*entries 1, hits 1, misses 1, evictions 2$/m)
  const metrics = await (await fetch(`http://${peer.monitoring?.address}/metrics`)).text()
  for (const line of ['hits_total{namespace="shop"} 1\n', 'evictions_total{namespace="shop"} 2\n', 'limit_bytes 2097152\n'])
    t.match(metrics, `skein_cache_${line}`)
  t.match(metrics, /^skein_cache_size_bytes{namespace="shop"} 1048\d{3}$/m)

  const messages = peer.subscribe('documents')
  await messages.ready
  await client.broadcast('documents', large)
  t.ok((await messages[Symbol.asyncIterator]().next()).value === large)

  const last = there.delete('b')
  await client.stop()
  t.equal(await last, true, 'a stop lets calls finish')
})

t.test(
  'below feature level 8, the cache stores nothing and large messages are rejected',
  { skip: lacksRelease('0.7.0') },
  async (t) => {
    const yard = new ReleaseYard('0.7.0')
    t.teardown(() => yard.close())
    const old = await yard.start('0.7.0', 'm1', '--invite')
    const warnings: unknown[] = []
    const logger = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) }
    const client = await connect(old.ready.invite?.manager ?? '', { logger })
    t.teardown(() => client.stop())
    const worker = await startPeer(t, { join: await client.invite('worker') })
    await client.level.hold()
    const cache = createCache(client, 'c')
    const rejection = { code: 'ERR_SKEIN_PRECONDITION', message: /^a message over 64 KiB: .*level 8/ }
    const check = async (): Promise<void> => {
      const calls = [
        cache.set('k', 1),
        cache.get('k', longTimeout),
        cache.delete('k'),
        cache.getOrSet('k', () => 2),
        cache.clear(),
      ]
      t.strictSame(await Promise.all(calls), [false, undefined, false, 2, undefined])
      using messages = worker.subscribe('news')
      await messages.ready
      await Promise.all([t.rejects(client.broadcast('news', large), rejection), client.broadcast('news', 'small')])
      t.equal((await messages[Symbol.asyncIterator]().next()).value, 'small')
    }
    await check()
    await old.end('SIGTERM')
    await yard.start('this', 'm1')
    await check()
    await t.rejects(client.caches.configure({ cacheBytes: 2 ** 22 }), { message: /^cache.configure: .*level 8/ })
    t.strictSame(warnings, ['the cache stores nothing until all managers are upgraded'])
    await client.level.release()
    await eventually('the feature level rises', async () => (await client.clusterStatus()).level === releaseLevel)
    t.strictSame([await cache.set('k', 1), await cache.get('k', longTimeout)], [true, 1])
  },
)
