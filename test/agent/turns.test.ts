import t from 'tap'
import { inTurns } from '../../lib/agent/turns.js'

t.test('the workers of one process together take at most 50 items in a turn, each in its own order', async (t) => {
  let [inTurn, most, isOver] = [0, 0, false]
  const nextTurn = (): void => {
    inTurn = 0
    if (!isOver) setImmediate(nextTurn)
  }
  setImmediate(nextTurn)
  const lists = [120, 10, 10, 45, 0, 200].map((length) => Array.from({ length }, (_, at) => at))
  const done = await Promise.all(
    lists.map(async (items) => {
      const seen: number[] = []
      await inTurns(items, async (some) => {
        seen.push(...some)
        inTurn += some.length
        most = Math.max(most, inTurn)
      })
      return seen
    }),
  )
  isOver = true
  t.same(done, lists)
  t.equal(most, 50)
})
