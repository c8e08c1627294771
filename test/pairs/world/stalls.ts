/** A `stalling` version gets healthy, stalls its worker, and crashes. The stall outlasts the monitor period. */
import type { Container } from '../../drill/simulated/engine.js'
import type { World } from './world.js'

const crashAfterMs = 900
const stallMs = 3_000
const doomed = new WeakSet<Container>()

export function followStalls(world: World): void {
  const container = world.healed.at(-1)
  if (!container?.program.version.endsWith('stalling') || doomed.has(container)) return
  doomed.add(container)
  world.time.clock.after(crashAfterMs, () => {
    const host = world.hosts.find(({ engine }) => engine.containers.has(container))
    if (host === undefined) return
    world.tell(`FAULT the worker of ${host.name} stalls`)
    const end = world.outages.begin(host.name, 'stall')
    host.peer?.workerClock.stall(stallMs)
    host.engine.crash(container)
    world.time.clock.after(2 * stallMs, end)
  })
}
