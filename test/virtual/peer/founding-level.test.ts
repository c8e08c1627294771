/**
 * The feature level numbers the set of features that all managers support. A cluster that several managers bootstrap together
 * (`expect: 3`) starts at level 1, and the level rises once all of them have registered. Tests that calls which need a higher
 * level still succeed right after startup.
 */
import t from 'tap'
import { makeFoundingToken } from '../../../lib/index.js'
import { freePorts, freshDir, startPeer } from '../support.js'

// A cluster that several managers bootstrap together starts at feature level 1, and the level rises once all of them have
// registered. Calls that need a higher level must still succeed right after startup.
t.test('each bootstrapping manager can use features of a higher feature level straight away', async (t) => {
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const join = `skein://${makeFoundingToken()}@${addresses.join(',')}`
  const results = await Promise.all(
    addresses.map(async (listen) => {
      const peer = await startPeer(t, { join, expect: 3, listen, dir: freshDir(t) })
      const [count, service, fence] = await Promise.all([
        peer.kv.increment('starts'),
        peer.services.ensure({ name: 'web', mode: { replicas: 0 }, task: { command: ['true'] } }),
        peer.locks.acquire('schema').then((lock) => lock.release().then(() => lock.fence)),
        peer.kv.put(peer.id, 'up', { ephemeral: true }),
      ])
      return { count, id: service.id, fence }
    }),
  )
  t.strictSame(results.map(({ count }) => count).sort(), [1, 2, 3])
  t.equal(new Set(results.map(({ id }) => id)).size, 1, 'one service')
  // `fence` is the lock's fencing token, which increases with each acquisition.
  t.equal(new Set(results.map(({ fence }) => fence)).size, 3, 'each founder held the lock')
})
