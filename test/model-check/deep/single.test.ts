/** Model-checks the orchestrator with up to three commands or faults, on two stop-first replicas in a single-node cluster. */
import { holdScope } from '../hold-scope.js'

holdScope('single', 3)
