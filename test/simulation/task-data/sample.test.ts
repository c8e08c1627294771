/**
 * Checks that a task's data is never lost unannounced, with a sample of the cases in `all.test.ts`. Each case starts three
 * simulated hosts, and writes a marker file into one kind of storage (named volume, bind mount, image VOLUME and so on). It
 * performs one operation (update, drain, host failure, removal and so on), and looks for the marker. Its variant may also kill
 * the leader, or use Compose mode.
 *
 * The outcome must be what `volumes.plan` predicted. If the task goes on without the marker, an event must say where it is, and
 * any restore command in it must work. A snapshot or backup must include the storage or report the omission. All managers
 * must end with the same volume records.
 */
import { testDataInvariants } from './hold.js'
import { allCases } from './run-scenario.js'

// 31 shares no factor with the numbers of operations and variants, so the sample has some of each.
testDataInvariants(allCases.filter((_, index) => index % 31 === 0))
