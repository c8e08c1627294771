/** Tests `CycleScheduler`, which decides when the Raft runner next processes the core's output. One such pass is a cycle. */
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { CycleScheduler } from '../../../../lib/raft/runner/cycle-scheduler.js'

const tickEnd = () => new Promise((resolve) => process.nextTick(resolve))

t.test('several requests share one cycle, which runs after the event loop’s poll phase', async (t) => {
  let cycleCount = 0
  const cycles = new CycleScheduler(() => cycleCount++)
  cycles.afterPoll()
  cycles.afterPoll()
  await tickEnd()
  t.equal(cycleCount, 0)
  await setImmediate()
  t.equal(cycleCount, 1)
})

t.test('a cancelled cycle does not run', async (t) => {
  let cycleCount = 0
  const cycles = new CycleScheduler(() => cycleCount++)
  cycles.afterPoll()
  cycles.cancel()
  await setImmediate()
  t.equal(cycleCount, 0)
})
