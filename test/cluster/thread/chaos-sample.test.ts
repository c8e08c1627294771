/**
 * One case of the chaos test of `thread: true`, on three manager processes and no workers. The leader is partitioned while its
 * event loop is blocked, and the signal of its leader callback must abort before another manager's callback starts.
 */
import t from 'tap'
import { runFaultSteps } from './chaos.js'

t.setTimeout(300_000)
t.test('a leader that is cut off during a block never overlaps with its successor', { timeout: 300_000 }, (t) =>
  runFaultSteps(t, [['cut in a block', 'leader']], 0),
)
