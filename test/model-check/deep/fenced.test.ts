/**
 * Model-checks the orchestrator with up to three commands or faults, on one replica that stops itself when its node loses contact
 * with the cluster (self-fencing).
 */
import { testScope } from '../test-scope.js'

testScope('fenced', 3)
