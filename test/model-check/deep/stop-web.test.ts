/**
 * Model-checks the orchestrator with up to three commands or faults, on two start-first replicas whose service may be stopped and
 * started.
 */
import { holdScope } from '../hold-scope.js'

holdScope('stop-web', 3)
