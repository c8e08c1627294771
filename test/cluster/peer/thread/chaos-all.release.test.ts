/**
 * The full chaos test of `thread: true`, which runs skein in a worker thread so that it keeps working while the app's event loop
 * is blocked. Four app processes run queue jobs, and compete for work that only one may do at a time: a callback that runs on the
 * Raft leader, a lock, and the cron job `run-once`. Each step hits the current holder with a fault: a short or long block, a
 * kill, pause or partition (each also during a block), or the death of the thread.
 *
 * A holder logs timestamped actions until its abort signal fires, even while blocked. The test fails if one acts after its
 * successor began, if the work does not resume, or if a job is lost or completed twice. The last argument of `runFaultSteps` is
 * the number of workers beside the three managers.
 */
import t from 'tap'
import { faults, runFaultSteps } from './chaos.js'

const names = Object.keys(faults) as (keyof typeof faults)[]
const steps = ['leader', 'lock', 'run-once'].flatMap((duty) => names.map((fault) => [fault, duty] as const))

t.setTimeout(850_000)
t.test('under every fault, no two holders read their signal as live', { timeout: 850_000 }, (t) => runFaultSteps(t, steps, 1))
