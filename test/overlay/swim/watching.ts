import type { SwimEvent } from '../../../lib/overlay/swim/index.js'
import type { OverlaySim } from '../../lab/sim/overlay/index.js'

/** The events that all members emit during `run`. */
export function eventsDuring(sim: OverlaySim, run: () => void): { type: SwimEvent['type']; observer: number; subject: number }[] {
  const events: { type: SwimEvent['type']; observer: number; subject: number }[] = []
  sim.watch(({ event, observer, subject }) => events.push({ type: event.type, observer, subject }))
  run()
  return events
}

export function others(sim: OverlaySim, index: number): number[] {
  return sim.live().filter((each) => each !== index)
}
