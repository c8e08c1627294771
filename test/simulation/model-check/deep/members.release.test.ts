/**
 * Model-checks the orchestrator on the members of clustered software: three replicas with a volume each.
 *
 * `testScope` searches sequences of up to 3 deploys, task crashes, and losses of a host or its Docker engine. It fails with a replay
 * command if, for example, a planned stop ends a majority.
 */
import { testScope } from '../test-scope.js'

testScope('members', 3)
