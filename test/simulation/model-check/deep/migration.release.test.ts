/**
 * Model-checks the orchestrator on one replica that must wait for a migration job at each deploy.
 *
 * `testScope` runs the real orchestration logic on that simulated cluster, named 'migration'. It searches sequences of up to 3
 * events: a deploy (healthy or hanging), the loss of a host, or stopping or starting the service. It checks every decision, and
 * fails with a replay command if, for example, a version starts before its migration has completed, a cancelled migration runs
 * again, the last working task is stopped needlessly, or the service does not converge after the faults end.
 */
import { testScope } from '../test-scope.js'

testScope('migration', 3)
