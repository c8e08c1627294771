/**
 * Checks that a task's data is never lost unannounced, on three simulated hosts. Each case writes a marker file into one kind of
 * storage (named volume, bind mount, image VOLUME and so on), performs one operation (update, drain, host failure, removal and so
 * on), and looks for the marker. Each runs in up to three variants: plain, with the leader killed, and in Compose mode.
 *
 * The outcome must be what `volumes.plan` predicted. If the task goes on without the marker, an event must say where it is, and
 * any restore command in it must work. A snapshot or backup must include the storage or report the omission. All managers
 * must end with the same volume records.
 */
import { testDataInvariants } from './hold.js'
import { allCases } from './run-scenario.js'

testDataInvariants(allCases)
