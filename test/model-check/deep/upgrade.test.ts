/**
 * Model-checks the orchestrator with up to three commands or faults, on a cluster that may be upgraded from feature level 8
 * meanwhile.
 */
import { holdScope } from '../hold-scope.js'

holdScope('upgrade', 3)
