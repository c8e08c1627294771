/**
 * Model-checks the orchestrator with up to three commands or faults, on a service that waits for a migration job at each deploy.
 */
import { testScope } from '../test-scope.js'

testScope('migration', 3)
