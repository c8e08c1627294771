/**
 * Tests `planRebalance`, which decides when a worker moves its session (its registration with the leader) back to its preferred,
 * or home, manager. `through` is the manager in use since `sinceMs`.
 *
 * The worker waits `settleMs`, plus the random fraction `draw` of `spreadMs`, and then tries to connect (`trial`). It moves once
 * that connection has been up for 3 s, and gives up after 10 s.
 */
import t from 'tap'
import { planRebalance, type SessionRebalanceView, settleMs, spreadMs } from '../../../../lib/peer/session/rebalance.js'

const view = (part: Partial<SessionRebalanceView>): SessionRebalanceView => ({
  preferred: 'home',
  through: 'away',
  sinceMs: 0,
  draw: 0.5,
  trial: undefined,
  nowMs: 0,
  ...part,
})
const firstTrialMs = settleMs + spreadMs / 2

t.test('a worker stays if it is on its home manager or knows none', async (t) => {
  t.equal(planRebalance(view({ through: 'home', nowMs: 10 * firstTrialMs })).action, 'none')
  t.equal(planRebalance(view({ preferred: undefined, nowMs: 10 * firstTrialMs })).action, 'none')
})

t.test('each worker moves at its own random time within the spread', async (t) => {
  for (const draw of [0, 0.25, 0.999]) {
    const atMs = settleMs + draw * spreadMs
    t.equal(planRebalance(view({ draw, nowMs: atMs - 1 })).action, 'none')
    t.equal(planRebalance(view({ draw, nowMs: atMs })).action, 'try')
    t.ok(atMs < settleMs + spreadMs)
  }
})

t.test('a session moves only over a link that has been stable', async (t) => {
  const trial = { sinceMs: firstTrialMs, upSinceMs: firstTrialMs + 1_000 }
  t.equal(planRebalance(view({ trial, nowMs: firstTrialMs + 3_999 })).action, 'none')
  t.equal(planRebalance(view({ trial, nowMs: firstTrialMs + 4_000 })).action, 'move')
})

t.test('an unreachable manager is released and tried again later', async (t) => {
  const trial = { sinceMs: firstTrialMs, upSinceMs: undefined }
  t.equal(planRebalance(view({ trial, nowMs: firstTrialMs + 9_999 })).action, 'none')
  t.equal(planRebalance(view({ trial, nowMs: firstTrialMs + 10_000 })).action, 'give-up')
  t.equal(planRebalance(view({ sinceMs: firstTrialMs + 10_000, nowMs: firstTrialMs + 10_001 })).action, 'none')
})

t.test('every plan schedules the next check in the future', async (t) => {
  for (let nowMs = 0; nowMs < 2 * firstTrialMs; nowMs += 777) t.ok(planRebalance(view({ nowMs })).checkAtMs > nowMs)
})
