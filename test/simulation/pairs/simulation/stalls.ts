/**
 * Simulates the `stalling` version of the pairwise tests. Its container becomes healthy, and then crashes while the node's worker
 * is stalled. The stall outlasts the monitor period, during which a rolling update watches new tasks for failures.
 */
import type { Container } from '../../drill/simulated/engine.js'
import type { PairSimulation } from './simulation.js'

const crashAfterMs = 900
const stallMs = 3_000
const scheduledToCrash = new WeakSet<Container>()

export function followStalls(sim: PairSimulation): void {
  // The container that most recently became healthy.
  const container = sim.healed.at(-1)
  if (!container?.program.version.endsWith('stalling') || scheduledToCrash.has(container)) return
  scheduledToCrash.add(container)
  sim.time.clock.after(crashAfterMs, () => {
    const host = sim.hosts.find(({ engine }) => engine.containers.has(container))
    if (host === undefined) return
    sim.record(`FAULT the worker of ${host.name} stalls`)
    const end = sim.outages.begin(host.name, 'stall')
    host.peer?.workerClock.stall(stallMs)
    host.engine.crash(container)
    sim.time.clock.after(2 * stallMs, end)
  })
}
