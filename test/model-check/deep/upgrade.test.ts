/**
 * Model-checks the orchestrator with up to three commands or faults, on a cluster that may be upgraded from feature level 8
 * meanwhile.
 */
import { testScope } from '../test-scope.js'

testScope('upgrade', 3)
