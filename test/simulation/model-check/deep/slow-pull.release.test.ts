/**
 * Model-checks the orchestrator on two replicas with stop-first updates, whose image takes 90 s to pull.
 *
 * `testScope` runs the real orchestration logic on that simulated cluster, named 'slow-pull'. It searches sequences of up to 3
 * events: a deploy (healthy or hanging), a task crash, or the loss of a host or its Docker engine. It checks every decision, and
 * fails with a replay command if, for example, the last working task is stopped needlessly, a healthy version is declared failed,
 * a broken one is accepted, or the service does not converge after the faults end.
 */
import { testScope } from '../test-scope.js'

testScope('slow-pull', 3)
