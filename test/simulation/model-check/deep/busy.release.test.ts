/**
 * Model-checks the orchestrator on two replicas with stop-first updates on one node. One is busy with a job from a queue.
 *
 * `testScope` runs the real orchestration logic on that simulated cluster, named 'busy'. It searches sequences of up to 3 events:
 * a deploy (healthy, hanging or crashing), scale, rollback, rollout pause, task crash, reboot or leader change. It checks every
 * decision, and fails with a replay command if, for example, the last working task is stopped needlessly, a healthy version is
 * declared failed, a broken one is accepted, or the service does not converge after the faults end.
 */
import { testScope } from '../test-scope.js'

testScope('busy', 3)
