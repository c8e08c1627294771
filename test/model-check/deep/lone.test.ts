/** Model-checks the orchestrator with up to three commands or faults, on a single start-first replica. */
import { holdScope } from '../hold-scope.js'

holdScope('lone', 3)
