import t from 'tap'
import { LeaderTime } from '../../../lib/protocol/store/leader-time.js'

t.test('after a wall clock was corrected, the end of a key is given by the corrected clock', async (t) => {
  const dayMs = 86_400_000
  let wallMs = 1_000_000
  const time = new LeaderTime({ now: () => 0, wallMs: () => wallMs })
  t.equal(time.onWallClock(time.now() + 2_000), 1_002_000)
  wallMs += dayMs
  time.now()
  wallMs -= dayMs
  t.equal(time.onWallClock(time.now() + 2_000), 1_002_000)
})
