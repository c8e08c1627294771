/** Model-checks the orchestrator with up to three commands or faults, on three stop-first replicas. */
import { testScope } from '../hold-scope.js'

testScope('three', 3)
