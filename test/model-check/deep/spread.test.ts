/** Model-checks the orchestrator with up to three commands or faults, on two stop-first replicas in a cluster of three nodes. */
import { holdScope } from '../hold-scope.js'

holdScope('spread', 3)
