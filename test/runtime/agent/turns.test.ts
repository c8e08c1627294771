import t from 'tap'
import { inTurns } from '../../../lib/runtime/agent/turns.js'

t.test('the workers of one process together take at most 500 items in a turn, each in its own order', async (t) => {
  let [inTurn, most, isOver] = [0, 0, false]
  const nextTurn = (): void => {
    inTurn = 0
    if (!isOver) setImmediate(nextTurn)
  }
  setImmediate(nextTurn)
  const lists = [0, 10, 45, ...new Array<number>(30).fill(120)].map((length) => Array.from({ length }, (_, at) => at))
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
  t.ok(most > 50 && most <= 500, `${most} in one turn`)
})
