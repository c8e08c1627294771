/**
 * `LeaderTime` never goes back, so it stays ahead after the wall clock is set back. Tests `onWallClock`, which converts such a
 * time to wall-clock time.
 */
import t from 'tap'
import { LeaderTime } from '../../../../lib/protocol/store/leader-time.js'

t.test('a deadline in leader time converts to the corrected wall clock', async (t) => {
  const dayMs = 86_400_000
  let wallMs = 1_000_000
  const time = new LeaderTime({ now: () => 0, wallMs: () => wallMs })
  t.equal(time.onWallClock(time.now() + 2_000), 1_002_000)
  wallMs += dayMs
  // Reading the time makes `LeaderTime` adopt the jump. It stays a day ahead afterwards.
  time.now()
  wallMs -= dayMs
  t.equal(time.onWallClock(time.now() + 2_000), 1_002_000)
})
