/** Tests `inTickBatches`, which spreads work over iterations of the event loop. All callers in one process share its limit. */
import t from 'tap'
import { inTickBatches } from '../../../../lib/runtime/agent/tick-batches.js'

t.test('all callers together process at most 500 items per event loop iteration, each in its own order', async (t) => {
  let [inTick, most, isOver] = [0, 0, false]
  const nextTick = (): void => {
    inTick = 0
    if (!isOver) setImmediate(nextTick)
  }
  setImmediate(nextTick)
  const lists = [0, 10, 45, ...new Array<number>(30).fill(120)].map((length) => Array.from({ length }, (_, at) => at))
  const done = await Promise.all(
    lists.map(async (items) => {
      const seen: number[] = []
      await inTickBatches(items, async (some) => {
        seen.push(...some)
        inTick += some.length
        most = Math.max(most, inTick)
      })
      return seen
    }),
  )
  isOver = true
  t.same(done, lists)
  t.ok(most > 50 && most <= 500, `${most} in one turn`)
})
