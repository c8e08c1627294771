/** Schedules one kind of fault during a fault period of the chaos test, with random pauses whose range is the fault's `restMs`. */
import type { Random } from '../../../lib/base/random.js'
import { type Fault, type FaultDeps, pause } from './fault.js'

/** Each kind begins within this time, so that every full fault period has all kinds. */
const firstWithinMs = 12_000
/** Retry delay when a fault found no running machine. */
const againMs = 500

/** Repeats one kind of fault until the signal aborts. Resolves to the number of occurrences, once the last one is healed. */
export async function repeatFault(kind: Fault, random: Random, deps: FaultDeps, signal: AbortSignal): Promise<number> {
  let count = 0
  let restMs = Math.min(firstWithinMs, kind.restMs)
  while (Number.isFinite(restMs)) {
    const afterMs = 300 + random() * restMs
    const fault = kind.draw(random)
    await pause(afterMs, signal)
    if (signal.aborted) break
    const isMade = await fault.make(deps, signal)
    if (isMade) count++
    restMs = isMade ? kind.restMs : againMs
  }
  return count
}
