import type { SwimEvent } from '../../../lib/overlay/swim/index.js'
import type { OverlaySim } from '../../lab/sim/overlay/index.js'

/** The events that all members emit during `run`. */
export function newsOf(sim: OverlaySim, run: () => void): { type: SwimEvent['type']; observer: number; subject: number }[] {
  const news: { type: SwimEvent['type']; observer: number; subject: number }[] = []
  sim.watch(({ event, observer, subject }) => news.push({ type: event.type, observer, subject }))
  run()
  return news
}

export function others(sim: OverlaySim, index: number): number[] {
  return sim.live().filter((each) => each !== index)
}
