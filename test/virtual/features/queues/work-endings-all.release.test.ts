/**
 * Tests that an interrupted queue job or cron callback is never recorded as done, in virtual time. `host` is where the work runs:
 * on a manager, a worker, a client, or a manager inside a namespace.
 *
 * `testEndings` starts handlers that finish quickly, poll their abort signal, listen to it, throw on it, or hang. It interrupts
 * them in five ways: their process stops, all nodes stop, the process is cut off while it stops, its lease expires in a
 * partition, or the work times out. It then compares each job's state and attempts, and each cron run's outcome, with the
 * expected record. Work recorded as done at its first attempt must really have run to its end.
 */
import t from 'tap'
import { testEndings } from './work-endings.js'

t.setTimeout(600_000)
for (const host of ['manager', 'worker', 'client', 'namespace'] as const) testEndings(t, host)
