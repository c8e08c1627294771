/** Tests batched writes with `thread: true`, where each call and its results pass between two threads. */
import t from 'tap'
import { startPeer } from '../../../support/cluster.js'
import { testSmallWrites } from '../../../support/small-writes.js'

t.test('small writes keep their own results in thread mode', async (t) => {
  await testSmallWrites(t, await startPeer(t, { thread: true }), 'thread')
})
