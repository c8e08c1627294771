/**
 * Model-checks the orchestrator with up to three commands or faults, on two stop-first replicas whose service may be stopped and
 * started.
 */
import { holdScope } from '../hold-scope.js'

holdScope('stop', 3)
