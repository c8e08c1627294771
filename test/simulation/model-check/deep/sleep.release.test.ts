/**
 * Model-checks the orchestrator on a service with start-first updates that autoscales between zero and two replicas.
 *
 * `testScope` runs the real orchestration logic on that simulated cluster, named 'sleep'. It searches sequences of up to 3
 * events: a deploy (healthy or hanging), a rollout pause, the loss of a host, or scaling, including to and from zero. It checks
 * every decision, and fails with a replay command if, for example, the service wakes with only an untested version, the last
 * working task is stopped needlessly, a healthy version is declared failed, or the service does not converge after the faults
 * end.
 */
import { testScope } from '../test-scope.js'

testScope('sleep', 3)
