/**
 * Model-checks the orchestrator with up to three commands or faults, on two start-first replicas with a manually promoted canary.
 */
import { holdScope } from '../hold-scope.js'

holdScope('canary-web', 3)
