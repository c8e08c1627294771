/**
 * Operations for the pairwise tests that stop a service on a simulated cluster and start it again. The overlapping operation
 * (`meanwhile`) runs during the stop in one, and during the start in the other. `operator.give` issues a command, and `follow`
 * calls `meanwhile` while that command is in progress.
 */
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

/** Records the stop so that the checkers tolerate the downtime, and checks that the same replica slots run afterwards. */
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
    // Called after the stop has reported success. A running container contradicts that, unless the service has been started
    // again.
    contradiction() {
      const [left] = sim.records.service()?.stopped ? sim.running() : []
      return left && { kind: 'outdated', hosts: [sim.hostOf(left)], text: `slot ${left.slot} still runs` }
    },
  })
}

/** Retries the start, because the service would stay stopped if a fault lost the command. */
function start({ cluster: { services }, operator }: PairSimulation): Promise<IssuedCommand> {
  return operator.give({
    label: 'start',
    write: () => operator.insist(() => services.start(names.service)),
    wait: (service) => services.wait([service], { after: 'scale' }),
  })
}
