/** Model-checks the orchestrator with up to three commands or faults, on two start-first replicas. */
import { testScope } from '../hold-scope.js'

testScope('web', 3)
