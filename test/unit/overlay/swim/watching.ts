/** Helpers for tests that simulate a SWIM membership group with `OverlaySim`, which identifies members by index. */
import type { SwimEvent } from '../../../../lib/overlay/swim/index.js'
import type { OverlaySim } from '../../lab/sim/overlay/index.js'

/**
 * Collects the events of all members, each emitted by `observer` about `subject`. The returned array keeps growing if the
 * simulation continues after `run`.
 */
export function eventsDuring(sim: OverlaySim, run: () => void): { type: SwimEvent['type']; observer: number; subject: number }[] {
  const events: { type: SwimEvent['type']; observer: number; subject: number }[] = []
  sim.watch(({ event, observer, subject }) => events.push({ type: event.type, observer, subject }))
  run()
  return events
}

/** The indexes of all running members except `index`. */
export function others(sim: OverlaySim, index: number): number[] {
  return sim.live().filter((each) => each !== index)
}
