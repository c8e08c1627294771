/**
 * Model-checks the orchestrator with up to three commands or faults, on two replicas on one node, one of which is running a queue
 * job.
 */
import { testScope } from '../test-scope.js'

testScope('busy', 3)
