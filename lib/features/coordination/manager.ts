import { managerFeature } from '../../control/manager/feature.js'
import { type FeatureWorld, termSlot } from '../../control/manager/feature-list.js'
import { leaseHandlers } from './leader/handlers.js'
import { LeaseKeeper } from './leader/lease-keeper.js'
import { dutyProblems } from './leader/problems.js'

/** The leases behind an app's locks, duties and schedules. */
export function coordinationManager(world: FeatureWorld) {
  const leases = termSlot<LeaseKeeper>(world)
  return managerFeature({
    handlers: leaseHandlers({ ...world, leaseKeeper: leases.get }, world.writer),
    keepers: [({ confirm }) => leases.hold(new LeaseKeeper({ ...world, confirm }))],
    problems: dutyProblems,
    offers: { leaseLeftMs: (lease: string) => leases.peek()?.leftMs(lease) ?? 0 },
  })
}
