/** Model-checks the orchestrator with up to three commands or faults, on a single start-first replica. */
import { testScope } from '../test-scope.js'

testScope('lone', 3)
