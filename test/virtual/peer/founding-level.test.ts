/**
 * A cluster that several managers bootstrap together (`expect: 3`) starts at the minimum feature level, because one of them may run
 * the last release. The level rises once all of them have registered.
 */
import t from 'tap'
import { releaseLevel } from '../../../lib/base/version.js'
import { eventually, freePorts, freshDir, newToken, startPeer } from '../support.js'

t.test('bootstrapping managers can be used at once, and then reach the newest level', async (t) => {
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const join = `skein://${newToken()}@${addresses.join(',')}`
  const results = await Promise.all(
    addresses.map(async (listen) => {
      const peer = await startPeer(t, { join, expect: 3, listen, dir: freshDir(t) })
      const [count, service, fence] = await Promise.all([
        peer.kv.increment('starts'),
        peer.services.ensure({ name: 'web', mode: { replicas: 0 }, task: { command: ['true'] } }),
        peer.locks.acquire('schema').then((lock) => lock.release().then(() => lock.fence)),
        peer.kv.put(peer.id, 'up', { ephemeral: true }),
      ])
      await eventually('the level rises', async () => (await peer.clusterStatus()).level === releaseLevel)
      return { count, id: service.id, fence }
    }),
  )
  t.strictSame(results.map(({ count }) => count).sort(), [1, 2, 3])
  t.equal(new Set(results.map(({ id }) => id)).size, 1, 'one service')
  // `fence` is the lock's fencing token, which increases with each acquisition.
  t.equal(new Set(results.map(({ fence }) => fence)).size, 3, 'each founder held the lock')
})
