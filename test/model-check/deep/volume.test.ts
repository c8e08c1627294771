/**
 * Model-checks the orchestrator with up to three commands or faults, on two stop-first replicas that each have their own volume.
 */
import { holdScope } from '../hold-scope.js'

holdScope('volume', 3)
