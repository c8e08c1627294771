/**
 * Tests `AwakeTime`, a clock that leaves out the time during which the process was stalled. `clock.stall` simulates such a pause.
 */
import t from 'tap'
import { AwakeTime } from '../../../../lib/control/dispatcher/awake-time.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'

t.test('awake time advances while the process runs and excludes stalls', async (t) => {
  const clock = new ManualClock()
  const awake = new AwakeTime(clock)
  clock.advance(10_500)
  t.same([awake.now(), awake.lostMs], [10_500, 0])
  clock.stall(60_000)
  t.same([awake.now(), awake.lostMs], [10_500, 60_000])
  clock.advance(5_000)
  t.equal(awake.now(), 15_500)
  awake.stop()
  t.equal(clock.pending, 0)
})
