/**
 * Peers encrypt their UDP datagrams with a key from the cluster's keyring. Tests that a restarted manager has that key as soon as
 * it starts. The metric `skein_datagrams_key` is the number of the key in use.
 */
import t from 'tap'
import { eventually, freshDir, startPeer } from '../support.js'

t.test('a sole manager has its datagram key again after a restart', async (t) => {
  const dir = freshDir(t)
  const first = await startPeer(t, { dir })
  await eventually('the first key', async () => first.metrics().skein_datagrams_key === 0)
  await first.stop()
  const again = await startPeer(t, { dir })
  t.equal(again.metrics().skein_datagrams_key, 0)
})
