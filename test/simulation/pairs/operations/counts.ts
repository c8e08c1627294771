/**
 * Operations for the pairwise tests that change the replica count, manually or through the autoscaler. `meanwhile` runs the
 * overlapping operation, `visitors.during` sets the simulated HTTP load, and `sim.within` waits a limited time for a condition. A
 * slot is the stable identity of one replica.
 */
import { lateMs } from '../checkers/due.js'
import { isRolling } from '../simulation/operator.js'
import { autoscaleOf, names, replicasMax } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'
import { follow, type Operation } from './operation.js'

/** Long enough for the checker to report that autoscaling is overdue. */
const countMs = lateMs + 3_000

export const counts = {
  'scale-up': scaleTo(replicasMax + 1),
  'scale-down': scaleTo(1),
  'stop-start': {
    methods: ['services.scale'],
    shape: 'named-volume',
    play: (sim, meanwhile) =>
      returningToSlots(sim, async (count) => {
        await scaleTo(0).play(sim, async () => undefined)
        // End the period in which downtime is tolerated, unless an overlapping operation also has the service stopped.
        if (sim.ledger.openStops === 0) sim.ledger.stoppedUntilMs = sim.time.nowMs
        await scaleTo(count).play(sim, meanwhile)
      }),
  },
  'remove-create': {
    methods: ['services.remove', 'services.create'],
    shape: 'named-volume',
    async play(sim, meanwhile) {
      // No other command can act on a removed service, so the removal is skipped when steps overlap.
      if (!sim.ledger.hasOverlap) await returningToSlots(sim, () => sim.operator.recreate())
      await meanwhile()
    },
  },
  grow: {
    methods: ['services.replace'],
    async play(sim, meanwhile) {
      await autoscale(sim, 1)
      // A service at its maximum has to shrink first.
      await sim.within(4_000, () => sim.running().length < replicasMax)
      await sim.visitors.during('many', async () => {
        await sim.within(countMs, () => sim.running().length > 1)
        await meanwhile()
        await sim.within(countMs, () => sim.running().length >= replicasMax)
      })
    },
  },
  shrink: {
    methods: ['services.replace'],
    async play(sim, meanwhile) {
      await autoscale(sim, 1)
      // The autoscaler decides a second or two into the next operation.
      await sim.sleep(1_000)
      await meanwhile()
      await sim.within(countMs, () => sim.running().length <= 1)
    },
  },
  /** The autoscaler scales the idle service to zero. It wakes when the requests resume. */
  sleep: {
    methods: ['services.wake'],
    async play(sim, meanwhile) {
      await autoscale(sim, 0)
      await sim.visitors.during('none', async () => {
        await sim.within(countMs, () => sim.running().length === 0)
        // The leader forgets the stopped tasks.
        await sim.sleep(500)
        await meanwhile()
      })
    },
  },
} satisfies Record<string, Operation>

/** Runs `stopAndStart`, and checks that the service returns to the same slots, because the volumes of other slots are outdated. */
export async function returningToSlots(sim: PairSimulation, stopAndStart: (count: number) => Promise<void>): Promise<void> {
  const slotsInUse = (): readonly number[] => sim.running().map(({ slot }) => slot)
  const [before, { ledger, checker }] = [slotsInUse(), sim]
  // An overlapping scale-up may have slots that have not started yet.
  const known = [...before, ...sim.records.wanted]
  // Tell the checkers to tolerate downtime until further notice.
  ledger.stoppedUntilMs = Number.POSITIVE_INFINITY
  await stopAndStart(Math.max(1, before.length))
  const after = slotsInUse()
  // An overlapping command may add slots or remove some, but exchanges none.
  if (after.some((slot) => !known.includes(slot)) && before.some((slot) => !sim.records.keeps(slot)))
    checker.finds({ promise: 'data', text: `the slots ${before.join()} were stopped, and ${after.join()} have started` })
}

function scaleTo(replicas: number): Operation {
  return {
    methods: ['services.scale'],
    async play(sim, meanwhile) {
      const { operator, ledger, cluster } = sim
      const issued = await operator.give({
        label: `scale ${replicas}`,
        sets: { mode: { replicas } },
        async write(before) {
          // Tell the checkers how many slots this command may remove.
          if (before.spec.autoscale === undefined) operator.limitsSlots(before, replicas)
          const service = await cluster.services.scale(names.service, replicas)
          // A scale to one replica during a rollout may leave no serving task, which the checkers must know.
          ledger.replacesLoneTask ||= replicas === 1 && isRolling(service)
          return service
        },
        wait: (service) => cluster.services.wait([service], { after: 'scale' }),
        // Called after the command has reported success. Returns evidence to the contrary, if there is any.
        contradiction: (service) =>
          sim.running().length >= replicas || service.stopped
            ? undefined
            : {
                kind: 'too-few',
                missing: replicas - sim.running().length,
                hosts: sim.hostsOf(undefined, sim.time.nowMs - 1_000),
                text: `${sim.running().length} containers run`,
              },
      })
      await follow(sim, issued, meanwhile)
    },
  }
}

/** Enables autoscaling, but never raises an existing minimum, so a service that may scale to zero keeps that setting. */
async function autoscale({ operator, setting }: PairSimulation, min: number): Promise<void> {
  const before = await operator.read()
  if (before.spec.autoscale !== undefined && before.spec.autoscale.min <= min) return
  operator.limitsSlots(before, replicasMax)
  await operator.set(`autoscale from ${min}`, { autoscale: autoscaleOf(setting, min) })
}
