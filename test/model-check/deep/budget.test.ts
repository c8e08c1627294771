/** Model-checks the orchestrator with up to three commands or faults, on three stop-first replicas with `minRunning: 2`. */
import { testScope } from '../test-scope.js'

testScope('budget', 3)
