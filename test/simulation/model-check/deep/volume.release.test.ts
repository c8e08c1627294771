/**
 * Model-checks the orchestrator on two replicas with stop-first updates, each of which has its own volume.
 *
 * `testScope` runs the real orchestration logic on that simulated cluster, named 'volume'. It searches sequences of up to 3
 * events: a deploy (healthy or hanging), scale, host shutdown, or the loss of a host or its Docker engine. It checks every
 * decision, and fails with a replay command if, for example, a task starts on a node without its volume, the last working task is
 * stopped needlessly, a healthy version is declared failed, or the service does not converge after the faults end.
 */
import { testScope } from '../test-scope.js'

testScope('volume', 3)
