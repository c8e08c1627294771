/** Model-checks the orchestrator with up to three commands or faults, on three stop-first replicas. */
import { testScope } from '../test-scope.js'

testScope('three', 3)
