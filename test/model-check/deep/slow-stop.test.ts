/** Model-checks the orchestrator with up to three commands or faults, on two stop-first replicas that take 700 s to stop. */
import { testScope } from '../test-scope.js'

testScope('slow-stop', 3)
