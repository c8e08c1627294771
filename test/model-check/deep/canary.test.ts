/**
 * Model-checks the orchestrator with up to three commands or faults, on two stop-first replicas with a manually promoted canary.
 */
import { holdScope } from '../hold-scope.js'

holdScope('canary', 3)
