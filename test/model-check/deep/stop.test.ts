/**
 * Model-checks the orchestrator with up to three commands or faults, on two stop-first replicas whose service may be stopped and
 * started.
 */
import { testScope } from '../test-scope.js'

testScope('stop', 3)
