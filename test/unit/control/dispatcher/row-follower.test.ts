/**
 * Tests that `followRows`, the leader's loop that records the task states which workers publish by gossip, leaks no watch or
 * timer when recording fails.
 */
import t from 'tap'
import { followRows } from '../../../../lib/control/dispatcher/row-follower.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { GossipTableView, TaskStatusRow } from '../../../../lib/protocol/contract/peers/worker-rows.js'
import type { StoreView } from '../../../../lib/protocol/store/view.js'

const tick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

t.test('after a failed proposal the old watch is closed and a new watch starts', async (t) => {
  const clock = new ManualClock()
  const watching = { begun: 0, now: 0 }
  const rows = {
    rows: () => [],
    async *watch(signal: AbortSignal) {
      watching.begun++
      watching.now++
      try {
        yield []
        await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }))
      } finally {
        watching.now--
      }
    },
  } as unknown as GossipTableView<TaskStatusRow>
  const term = new AbortController()
  let failures = 50
  const record = async (): Promise<void> => {
    if (failures-- > 0) throw new Error('busy')
  }
  const ended = followRows({ rows, clock, view: () => ({}) as StoreView, record }, term.signal)
  for (let second = 0; second < 60; second++) {
    await tick()
    clock.advance(1_000)
  }
  await tick()
  t.same(watching, { begun: 51, now: 1 })
  term.abort()
  await ended
  t.equal(watching.now, 0)
  t.equal(clock.pending, 0)
})
