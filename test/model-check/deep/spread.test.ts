/** Model-checks the orchestrator with up to three commands or faults, on two stop-first replicas in a cluster of three nodes. */
import { testScope } from '../test-scope.js'

testScope('spread', 3)
