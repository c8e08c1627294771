/**
 * Model-checks the orchestrator on two replicas with start-first updates. One canary task tries each new version until the
 * operator promotes it.
 *
 * `testScope` runs the real orchestration logic on that simulated cluster, named 'canary-web'. It searches sequences of up to 3
 * events: a deploy (healthy or hanging), scale, promotion, or the loss of a host or its Docker engine. It checks every decision,
 * and fails with a replay command if, for example, the last working task is stopped needlessly, a healthy version is declared
 * failed, a broken one is accepted, or the service does not converge after the faults end.
 */
import { testScope } from '../test-scope.js'

testScope('canary-web', 3)
