/** Model-checks the orchestrator with up to three commands or faults, on two start-first replicas. */
import { testScope } from '../test-scope.js'

testScope('web', 3)
