/** Stops and starts of the service. */
import type { Given } from '../world/operator.js'
import { names } from '../world/shapes.js'
import type { World } from '../world/world.js'
import { returningToSlots } from './counts.js'
import { follow, type Operation } from './operation.js'

export const stops = {
  stop: {
    verbs: ['services.stop'],
    play: (world, meanwhile) =>
      whileStopped(world, async () => {
        await follow(world, await stop(world), meanwhile)
        await (await start(world)).ended
      }),
  },
  start: {
    verbs: ['services.start'],
    play: (world, meanwhile) =>
      whileStopped(world, async () => {
        await (await stop(world)).ended
        await follow(world, await start(world), meanwhile)
      }),
  },
} satisfies Record<string, Operation>

async function whileStopped(world: World, work: () => Promise<void>): Promise<void> {
  const { ledger, time } = world
  ledger.openStops++
  await returningToSlots(world, work)
  if (--ledger.openStops === 0) ledger.stoppedUntilMs = time.nowMs
}

function stop(world: World): Promise<Given> {
  const { services } = world.cluster
  return world.operator.give({
    words: 'stop',
    write: () => services.stop(names.service),
    wait: (service) => services.wait([service], { after: 'stop' }),
    doubt() {
      const [left] = world.records.service()?.stopped ? world.running() : []
      return left && { kind: 'outdated', hosts: [world.hostOf(left)], text: `slot ${left.slot} still runs` }
    },
  })
}

/** A start that a fault has lost would leave the service stopped, so it is repeated. */
function start({ cluster: { services }, operator }: World): Promise<Given> {
  return operator.give({
    words: 'start',
    write: () => operator.insist(() => services.start(names.service)),
    wait: (service) => services.wait([service], { after: 'scale' }),
  })
}
