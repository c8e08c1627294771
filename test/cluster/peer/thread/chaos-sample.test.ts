/**
 * One case of the chaos test of `thread: true`, which runs skein in a worker thread so that it keeps working while the app's
 * event loop is blocked. Three app processes each embed a manager, and register an `onLeader` callback, which must run only on
 * the Raft leader. The callback logs timestamped actions until its abort signal fires, and keeps polling that signal while
 * blocked.
 *
 * The fault `cut in a block` partitions the process that runs the callback (`leader`), and blocks its event loop for 6 s. The
 * test fails if no other process takes over, if the old callback acts after the new one began, or if one of the queue jobs that
 * run meanwhile is lost or completed twice. The last argument is the number of additional worker nodes.
 */
import t from 'tap'
import { runFaultSteps } from './chaos.js'

t.setTimeout(300_000)
t.test(
  'a leader that is partitioned while its event loop is blocked never overlaps with its successor',
  { timeout: 300_000 },
  (t) => runFaultSteps(t, [['cut in a block', 'leader']], 0),
)
