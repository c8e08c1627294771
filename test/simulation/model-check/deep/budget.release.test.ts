/**
 * Model-checks the orchestrator on three replicas with stop-first updates, of which at least two must keep running
 * (`minRunning: 2`).
 *
 * `testScope` runs the real orchestration logic on that simulated cluster, named 'budget'. It searches sequences of up to 3
 * events: a deploy, a node drain, a leader change, or the loss of a host or its Docker engine. It checks every decision, and
 * fails with a replay command if, for example, a stop leaves fewer than two replicas running, a healthy version is declared
 * failed, or the service does not converge after the faults end.
 */
import { testScope } from '../test-scope.js'

testScope('budget', 3)
