/**
 * Model-checks the orchestrator with up to three commands or faults, on two stop-first replicas with a manually promoted canary.
 */
import { testScope } from '../test-scope.js'

testScope('canary', 3)
