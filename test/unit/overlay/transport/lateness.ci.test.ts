/**
 * Tests timeouts that allow for event-loop stalls. After a stall, Node runs timers before it reads sockets, so a late timer must
 * not conclude that a peer is unresponsive. `clock.stall` advances time so that timers fire late.
 */
import t from 'tap'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { evaluateSilence, stallTolerantTimeout } from '../../../../lib/overlay/transport/lateness.js'

t.test('a timer that fires on time runs its action at once', async (t) => {
  const clock = new ManualClock()
  let acted = false
  stallTolerantTimeout(clock, 100, () => {
    acted = true
  })
  clock.advance(100)
  t.ok(acted)
})

t.test('a timer late after a stall gives the loop a turn, in which it can be cancelled', async (t) => {
  const clock = new ManualClock()
  const acted: string[] = []
  const cancel = stallTolerantTimeout(clock, 100, () => acted.push('cancelled'))
  stallTolerantTimeout(clock, 100, () => acted.push('kept'))
  clock.stall(1000)
  t.strictSame(acted, [])
  cancel()
  clock.advance(50)
  t.strictSame(acted, ['kept'])
  t.equal(clock.pending, 0)
})

t.test('only a check that ran on time reports a peer as unresponsive', async (t) => {
  // The check was scheduled for `dueMs`, and the peer was last heard from at `heardMs`.
  const view = { nowMs: 10_000, dueMs: 10_000, heardMs: 1000, silentAfterMs: 8000 }
  t.equal(evaluateSilence(view), 'silent')
  t.equal(evaluateSilence({ ...view, heardMs: 2001 }), 'heard')
  t.equal(evaluateSilence({ ...view, dueMs: 9000 }), 'late')
  t.equal(evaluateSilence({ ...view, dueMs: 9000, heardMs: 9000 }), 'heard')
})
