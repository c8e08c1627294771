/** Model-checks the orchestrator with up to three commands or faults, on an autoscaled service that can scale to zero. */
import { testScope } from '../test-scope.js'

testScope('sleep', 3)
