/**
 * Model-checks the orchestrator on one replica that stops itself 30 s after its node loses contact with the cluster
 * (self-fencing).
 *
 * `testScope` runs the real orchestration logic on that simulated cluster, named 'fenced'. It searches sequences of up to 3
 * events: a deploy (healthy or hanging), a leader change, or the loss or return of a host or its Docker engine. It checks every
 * decision, and fails with a replay command if, for example, a replacement starts while the old task may still run, a healthy
 * version is declared failed, a broken one is accepted, or the service does not converge after the faults end.
 */
import { testScope } from '../test-scope.js'

testScope('fenced', 3)
