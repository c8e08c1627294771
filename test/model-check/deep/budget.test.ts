/** Model-checks the orchestrator with up to three commands or faults, on three stop-first replicas with `minRunning: 2`. */
import { holdScope } from '../hold-scope.js'

holdScope('budget', 3)
