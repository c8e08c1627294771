/**
 * Model-checks the orchestrator on two replicas with stop-first updates, whose service may be stopped and started during a
 * rollout.
 *
 * `testScope` runs the real orchestration logic on that simulated cluster, named 'stop'. It searches sequences of up to 3 events:
 * a deploy (healthy or hanging), a rollout pause, the loss of a host, or stopping or starting the service. It checks every
 * decision, and fails with a replay command if, for example, both replicas are needlessly moved to an untested version, a healthy
 * version is declared failed, a broken one is accepted, or the service does not converge after the faults end.
 */
import { testScope } from '../test-scope.js'

testScope('stop', 3)
