import { leaseHandlers } from '../../manager/control/leases.js'
import { managerFeature } from '../../manager/feature.js'
import { type FeatureWorld, termSlot } from '../../manager/feature-list.js'
import { LeaseKeeper } from '../../manager/leases/lease-keeper.js'
import { dutyProblems } from '../../manager/problems/of-duties.js'

/** The leases behind an app's locks, duties and schedules. */
export function coordinationManager(world: FeatureWorld) {
  const leases = termSlot<LeaseKeeper>(world)
  return managerFeature({
    handlers: leaseHandlers({ ...world, leaseKeeper: leases.get }, world.writer),
    keepers: [({ confirm }) => leases.hold(new LeaseKeeper({ ...world, confirm }))],
    problems: dutyProblems,
  })
}
