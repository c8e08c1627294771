/**
 * Tests the shared cache and large pub/sub messages over real sockets, with the CLI and metrics. `thread: true` runs skein in a
 * worker thread.
 */

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'
import { createCache } from '../../../../lib/features/cache/cache.js'
import { connect } from '../../../../lib/index.js'
import { startPeer } from '../../../support/cluster.js'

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
