/** Model-checks the orchestrator with up to three commands or faults, on two stop-first replicas whose image takes 90 s to pull. */
import { testScope } from '../test-scope.js'

testScope('slow-pull', 3)
