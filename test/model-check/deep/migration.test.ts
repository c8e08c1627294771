/**
 * Model-checks the orchestrator with up to three commands or faults, on a service that waits for a migration job at each deploy.
 */
import { testScope } from '../hold-scope.js'

testScope('migration', 3)
