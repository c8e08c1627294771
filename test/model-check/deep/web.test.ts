/** Model-checks the orchestrator with up to three commands or faults, on two start-first replicas. */
import { holdScope } from '../hold-scope.js'

holdScope('web', 3)
