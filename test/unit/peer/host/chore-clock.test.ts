/** Tests `choreClock`, which wraps a clock so that a peer's periodic background jobs share one timer. */
import t from 'tap'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { choreClock } from '../../../../lib/peer/host/chore-clock.js'

t.test('intervals that are multiples of two seconds share one timer, which stops when all are cancelled', async (t) => {
  const clock = new ManualClock()
  const [chores, beganMs, calls] = [choreClock(clock), clock.now(), [] as string[]]
  const every = (periodMs: number) => chores.every(periodMs, () => calls.push(`${periodMs} at ${clock.now() - beganMs}`))
  const cancels = [every(2_000)]
  clock.advance(400)
  cancels.push(every(4_000))
  t.equal(clock.pending, 1)
  cancels.push(every(2_500))
  clock.advance(5_600)
  t.same(calls, ['2000 at 2000', '2500 at 2900', '2000 at 4000', '4000 at 4000', '2500 at 5400', '2000 at 6000'])
  for (const cancel of cancels) cancel()
  t.equal(clock.pending, 0)
})
