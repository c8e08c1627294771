/**
 * The full chaos test of `thread: true`, on three manager processes and one worker. Injects every fault (such as a blocked event
 * loop, kill, pause or partition) into the current holder of each kind of exclusive work. No two processes may hold the same work
 * with an unaborted signal.
 */
import t from 'tap'
import { faults, runFaultSteps } from './chaos.js'

const names = Object.keys(faults) as (keyof typeof faults)[]
const steps = ['leader', 'lock', 'run-once'].flatMap((duty) => names.map((fault) => [fault, duty] as const))

t.setTimeout(850_000)
t.test('under every fault, no two holders read their signal as live', { timeout: 850_000 }, (t) => runFaultSteps(t, steps, 1))
