/**
 * Model-checks the orchestrator with up to three commands or faults, on two stop-first replicas that each have their own volume.
 */
import { testScope } from '../test-scope.js'

testScope('volume', 3)
