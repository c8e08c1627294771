/**
 * Runs a sample of the cases in `all.test.ts`. Each applies one operation (update, drain, removal and so on) to one kind of
 * storage on a simulated cluster, and checks that no data is lost unannounced.
 */
import { testDataInvariants } from './hold.js'
import { allCases } from './run-scenario.js'

// 31 shares no factor with the numbers of operations and variants, so the sample has some of each.
testDataInvariants(allCases.filter((_, index) => index % 31 === 0))
