import { managerFeature } from '../../control/manager/feature.js'
import { type FeatureDeps, termSlot } from '../../control/manager/feature-list.js'
import { leaseHandlers } from './leader/handlers.js'
import { LeaseKeeper } from './leader/lease-keeper.js'
import { dutyProblems } from './leader/problems.js'

/** The leases behind an app's locks, duties and schedules. */
export function coordinationManager(deps: FeatureDeps) {
  const leases = termSlot<LeaseKeeper>(deps)
  return managerFeature({
    handlers: leaseHandlers({ ...deps, leaseKeeper: leases.get }, deps.writer),
    keepers: [({ confirm }) => leases.hold(new LeaseKeeper({ ...deps, confirm }))],
    problems: dutyProblems,
    offers: { leaseLeftMs: (lease: string) => leases.peek()?.leftMs(lease) ?? 0 },
  })
}
