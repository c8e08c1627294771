/** Model-checks the orchestrator with up to three commands or faults, on two stop-first replicas in a single-node cluster. */
import { testScope } from '../test-scope.js'

testScope('single', 3)
