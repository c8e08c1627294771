import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { Turns } from '../../../lib/raft/runner/turns.js'

const tickEnd = () => new Promise((resolve) => process.nextTick(resolve))

t.test('requests share one turn, at the time that the first of them chose', async (t) => {
  const cases = [
    [['early', 'early', 'afterPoll'], 1],
    [['afterPoll', 'early', 'afterPoll'], 0],
  ] as const
  for (const [requests, beforePoll] of cases) {
    let taken = 0
    const turns = new Turns(() => taken++)
    for (const request of requests) turns[request]()
    await tickEnd()
    t.equal(taken, beforePoll)
    await setImmediate()
    t.equal(taken, 1)
  }
})

t.test('a cancelled turn is not taken', async (t) => {
  let taken = 0
  const turns = new Turns(() => taken++)
  for (const request of ['early', 'afterPoll'] as const) {
    turns[request]()
    turns.cancel()
    await setImmediate()
  }
  t.equal(taken, 0)
})

t.test('early turns that cause each other do not starve the event loop', async (t) => {
  let taken = 0
  const turns: Turns = new Turns(() => ++taken < 10_000 && turns.early())
  turns.early()
  await setImmediate()
  turns.cancel()
  t.ok(taken > 1 && taken <= 32, `${taken} turns before the loop went on`)
})
