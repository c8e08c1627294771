/** Model-checks the orchestrator with up to three commands or faults, on three stop-first replicas. */
import { holdScope } from '../hold-scope.js'

holdScope('three', 3)
