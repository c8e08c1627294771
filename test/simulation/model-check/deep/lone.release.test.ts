/**
 * Model-checks the orchestrator on a single replica with start-first updates, in a cluster of three nodes.
 *
 * `testScope` runs the real orchestration logic on that simulated cluster, named 'lone'. It searches sequences of up to 3 events:
 * a deploy (healthy, hanging or crashing), scale, rollback, rollout pause, node drain, task crash, reboot, leader change, or the
 * loss or return of a host or its Docker engine. It checks every decision, and fails with a replay command if, for example, the
 * last working task is stopped needlessly, a healthy version is declared failed, a broken one is accepted, or the service does
 * not converge after the faults end.
 */
import { testScope } from '../test-scope.js'

testScope('lone', 3)
