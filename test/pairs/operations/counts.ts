/** Changes of the number of replicas, by hand and by the autoscaler. */
import { lateMs } from '../judges/due.js'
import { isRolling } from '../world/operator.js'
import { autoscaleOf, names, replicasMax } from '../world/shapes.js'
import type { World } from '../world/world.js'
import { follow, type Operation } from './operation.js'

/** Long enough for the judge to find a count late. */
const countMs = lateMs + 3_000

export const counts = {
  'scale-up': scaleTo(replicasMax + 1),
  'scale-down': scaleTo(1),
  'stop-start': {
    verbs: ['services.scale'],
    shape: 'named-volume',
    play: (world, meanwhile) =>
      returningToSlots(world, async (count) => {
        await scaleTo(0).play(world, async () => undefined)
        if (world.ledger.openStops === 0) world.ledger.stoppedUntilMs = world.time.nowMs
        await scaleTo(count).play(world, meanwhile)
      }),
  },
  'remove-create': {
    verbs: ['services.remove', 'services.create'],
    shape: 'named-volume',
    async play(world, meanwhile) {
      // No other command can do anything to a service that is gone, so the removal only comes between two steps.
      if (!world.ledger.hasOverlap) await returningToSlots(world, () => world.operator.recreate())
      await meanwhile()
    },
  },
  grow: {
    verbs: ['services.replace'],
    async play(world, meanwhile) {
      await autoscale(world, 1)
      // A service at its maximum has to shrink first.
      await world.within(4_000, () => world.running().length < replicasMax)
      await world.visitors.during('many', async () => {
        await world.within(countMs, () => world.running().length > 1)
        await meanwhile()
        await world.within(countMs, () => world.running().length >= replicasMax)
      })
    },
  },
  shrink: {
    verbs: ['services.replace'],
    async play(world, meanwhile) {
      await autoscale(world, 1)
      // The autoscaler decides a second or two into the next operation.
      await world.sleep(1_000)
      await meanwhile()
      await world.within(countMs, () => world.running().length <= 1)
    },
  },
  sleep: {
    verbs: ['services.wake'],
    async play(world, meanwhile) {
      await autoscale(world, 0)
      await world.visitors.during('none', async () => {
        await world.within(countMs, () => world.running().length === 0)
        // The leader forgets the stopped tasks.
        await world.sleep(500)
        await meanwhile()
      })
    },
  },
} satisfies Record<string, Operation>

/** A service that stops and starts must run in the same slots, because the volumes of the others are outdated. */
export async function returningToSlots(world: World, stopAndStart: (count: number) => Promise<void>): Promise<void> {
  const slotsInUse = (): readonly number[] => world.running().map(({ slot }) => slot)
  const [before, { ledger, judge }] = [slotsInUse(), world]
  // An overlapping scale-up may have slots that have not started yet.
  const known = [...before, ...world.records.wanted]
  ledger.stoppedUntilMs = Number.POSITIVE_INFINITY
  await stopAndStart(Math.max(1, before.length))
  const after = slotsInUse()
  // An overlapping command may add slots or remove some, but exchanges none.
  if (after.some((slot) => !known.includes(slot)) && before.some((slot) => !world.records.keeps(slot)))
    judge.finds({ promise: 'data', text: `the slots ${before.join()} were stopped, and ${after.join()} have started` })
}

function scaleTo(replicas: number): Operation {
  return {
    verbs: ['services.scale'],
    async play(world, meanwhile) {
      const { operator, ledger, cluster } = world
      const given = await operator.give({
        words: `scale ${replicas}`,
        sets: { mode: { replicas } },
        async write(before) {
          if (before.spec.autoscale === undefined) operator.limitsSlots(before, replicas)
          const service = await cluster.services.scale(names.service, replicas)
          ledger.replacesLoneTask ||= replicas === 1 && isRolling(service)
          return service
        },
        wait: (service) => cluster.services.wait([service], { after: 'scale' }),
        doubt: (service) =>
          world.running().length >= replicas || service.stopped
            ? undefined
            : {
                kind: 'too-few',
                missing: replicas - world.running().length,
                hosts: world.hostsOf(undefined, world.time.nowMs - 1_000),
                text: `${world.running().length} containers run`,
              },
      })
      await follow(world, given, meanwhile)
    },
  }
}

/** A service that may sleep keeps that setting. */
async function autoscale({ operator, setting }: World, min: number): Promise<void> {
  const before = await operator.read()
  if (before.spec.autoscale !== undefined && before.spec.autoscale.min <= min) return
  operator.limitsSlots(before, replicasMax)
  await operator.set(`autoscale from ${min}`, { autoscale: autoscaleOf(setting, min) })
}
