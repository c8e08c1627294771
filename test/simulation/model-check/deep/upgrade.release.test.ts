/**
 * Model-checks the orchestrator on two replicas with stop-first updates, while skein itself may be upgraded. The cluster's
 * feature level (the set of features that all managers support) then rises from the minimum to the newest.
 *
 * `testScope` runs the real orchestration logic on that simulated cluster, named 'upgrade'. It searches sequences of up to 3
 * events: the upgrade, a deploy (healthy or hanging), a task crash or the loss of a host. It checks every decision, and fails
 * with a replay command if, for example, the last working task is stopped needlessly, a healthy version is declared failed, a
 * broken one is accepted, or the service does not converge after the faults end.
 */
import { testScope } from '../test-scope.js'

testScope('upgrade', 3)
