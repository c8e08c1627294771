/** Model-checks the orchestrator with up to three commands or faults, on an autoscaled service that can scale to zero. */
import { holdScope } from '../hold-scope.js'

holdScope('sleep', 3)
