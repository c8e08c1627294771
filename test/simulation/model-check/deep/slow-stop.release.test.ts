/**
 * Model-checks the orchestrator on two replicas with stop-first updates, whose tasks take 700 s to stop.
 *
 * `testScope` runs the real orchestration logic on that simulated cluster, named 'slow-stop'. It searches sequences of up to 3
 * events: a deploy (healthy or hanging) or the loss of a host. It checks every decision, and fails with a replay command if, for
 * example, a healthy version is declared failed while it waits for the old task, the last working task is stopped needlessly, or
 * the service does not converge after the faults end.
 */
import { testScope } from '../test-scope.js'

testScope('slow-stop', 3)
