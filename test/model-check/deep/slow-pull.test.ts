/** Model-checks the orchestrator with up to three commands or faults, on two stop-first replicas whose image takes 90 s to pull. */
import { holdScope } from '../hold-scope.js'

holdScope('slow-pull', 3)
