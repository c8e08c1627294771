import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { CycleScheduler } from '../../../lib/raft/runner/cycle-scheduler.js'

const tickEnd = () => new Promise((resolve) => process.nextTick(resolve))

t.test('requests share one turn, after the poll phase', async (t) => {
  let taken = 0
  const cycles = new CycleScheduler(() => taken++)
  cycles.afterPoll()
  cycles.afterPoll()
  await tickEnd()
  t.equal(taken, 0)
  await setImmediate()
  t.equal(taken, 1)
})

t.test('a cancelled turn is not taken', async (t) => {
  let taken = 0
  const cycles = new CycleScheduler(() => taken++)
  cycles.afterPoll()
  cycles.cancel()
  await setImmediate()
  t.equal(taken, 0)
})
