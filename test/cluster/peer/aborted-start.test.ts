import t from 'tap'
import { isSkeinError, type PeerOptions } from '../../../lib/index.js'
import { createPeer, eventually, freshDir } from '../../support/cluster.js'

/** Counts the open ports and timers that keep this process alive. */
function countOpenHandles(): number {
  return process.getActiveResourcesInfo().filter((kind) => /^(TCPServerWrap|UDPWrap|Timeout)$/.test(kind)).length
}

t.test('a start aborted at any moment rejects and leaves no port or timer behind', { timeout: 120_000 }, async (t) => {
  const dir = freshDir(t)
  const manager = await createPeer({ name: 'm1' })
  const worker = await createPeer({ name: 'w1', dir, join: await manager.invite('worker') })
  await worker.stop()
  await manager.stop()
  const starts: readonly PeerOptions[] = [{ dir }, { name: 'alone' }, { name: 'alone', dir: freshDir(t) }]
  const isAllGone = async (): Promise<boolean> => countOpenHandles() <= 1 // the wait of `eventually` itself
  await eventually('the first two are gone', isAllGone)
  let aborted = 0
  for (const options of starts) {
    for (const delayMs of [0, 4, 8, 15, 30, 60, 120]) {
      const over = new AbortController()
      const start = createPeer({ ...options, signal: over.signal })
      setTimeout(() => over.abort(), delayMs) // the moment that is tested
      await start.then(
        (peer) => peer.stop(), // the start finished before the abort
        (error: unknown) => {
          aborted++
          t.ok(isSkeinError(error, 'ERR_SKEIN_ABORTED'), `after ${delayMs} ms: ${String(error)}`)
        },
      )
      await eventually(`nothing is left after ${delayMs} ms`, isAllGone)
    }
  }
  t.ok(aborted > 7, `${aborted} of ${3 * 7} starts were aborted`)
})
