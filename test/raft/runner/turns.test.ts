import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { Turns } from '../../../lib/raft/runner/turns.js'

const tickEnd = () => new Promise((resolve) => process.nextTick(resolve))

t.test('requests share one turn, after the poll phase', async (t) => {
  let taken = 0
  const turns = new Turns(() => taken++)
  turns.afterPoll()
  turns.afterPoll()
  await tickEnd()
  t.equal(taken, 0)
  await setImmediate()
  t.equal(taken, 1)
})

t.test('a cancelled turn is not taken', async (t) => {
  let taken = 0
  const turns = new Turns(() => taken++)
  turns.afterPoll()
  turns.cancel()
  await setImmediate()
  t.equal(taken, 0)
})
