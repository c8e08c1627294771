/** Model-checks the orchestrator with up to three commands or faults, on two stop-first replicas that take 700 s to stop. */
import { holdScope } from '../hold-scope.js'

holdScope('slow-stop', 3)
