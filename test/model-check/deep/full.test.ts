/**
 * Model-checks the orchestrator with up to three commands or faults, on two start-first replicas that reserve all the CPUs of the
 * cluster.
 */
import { testScope } from '../test-scope.js'

testScope('full', 3)
