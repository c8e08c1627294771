/** Stops and starts of the service. */
import type { IssuedCommand } from '../simulation/operator.js'
import { names } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'
import { returningToSlots } from './counts.js'
import { follow, type Operation } from './operation.js'

export const stops = {
  stop: {
    methods: ['services.stop'],
    play: (sim, meanwhile) =>
      whileStopped(sim, async () => {
        await follow(sim, await stop(sim), meanwhile)
        await (await start(sim)).ended
      }),
  },
  start: {
    methods: ['services.start'],
    play: (sim, meanwhile) =>
      whileStopped(sim, async () => {
        await (await stop(sim)).ended
        await follow(sim, await start(sim), meanwhile)
      }),
  },
} satisfies Record<string, Operation>

async function whileStopped(sim: PairSimulation, work: () => Promise<void>): Promise<void> {
  const { ledger, time } = sim
  ledger.openStops++
  await returningToSlots(sim, work)
  if (--ledger.openStops === 0) ledger.stoppedUntilMs = time.nowMs
}

function stop(sim: PairSimulation): Promise<IssuedCommand> {
  const { services } = sim.cluster
  return sim.operator.give({
    label: 'stop',
    write: () => services.stop(names.service),
    wait: (service) => services.wait([service], { after: 'stop' }),
    contradiction() {
      const [left] = sim.records.service()?.stopped ? sim.running() : []
      return left && { kind: 'outdated', hosts: [sim.hostOf(left)], text: `slot ${left.slot} still runs` }
    },
  })
}

/** A start that a fault has lost would leave the service stopped, so it is repeated. */
function start({ cluster: { services }, operator }: PairSimulation): Promise<IssuedCommand> {
  return operator.give({
    label: 'start',
    write: () => operator.insist(() => services.start(names.service)),
    wait: (service) => services.wait([service], { after: 'scale' }),
  })
}
