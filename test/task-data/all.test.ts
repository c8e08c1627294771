/**
 * Checks on a simulated cluster that a task's data is never lost unannounced. It runs every combination of a kind of storage, an
 * operation (update, drain, removal and so on) and a cluster variant. `run-scenario.ts` lists the invariants.
 */
import { testDataInvariants } from './hold.js'
import { allCases } from './run-scenario.js'

testDataInvariants(allCases)
