/**
 * Model-checks the orchestrator with up to three commands or faults, on two start-first replicas whose service may be stopped and
 * started.
 */
import { testScope } from '../test-scope.js'

testScope('stop-web', 3)
