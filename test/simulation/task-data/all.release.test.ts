/**
 * Checks that a task's data is never lost unannounced, on three simulated hosts. Each case writes a marker file into one kind of
 * storage (named volume, bind mount, image VOLUME and so on), performs one operation (update, drain, host failure, removal and so
 * on), and looks for the marker. Each runs in up to four variants: plain, with the leader killed, in Compose mode, and with the
 * marker's host on an older release.
 *
 * The outcome must be what `volumes.plan` predicted. If the task goes on without the marker, an event must say where it is, and
 * any restore command in it must work. A snapshot or backup must include the storage or report the omission. Nothing may be
 * deleted that 0.7.0 keeps, and all managers must end with the same volume records.
 */
import { testDataInvariants } from './hold.js'
import { allCases } from './run-scenario.js'

testDataInvariants(allCases)
