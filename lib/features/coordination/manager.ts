import { managerFeature } from '../../control/manager/feature.js'
import { type FeatureDeps, termSlot } from '../../control/manager/feature-list.js'
import { leaseHandlers } from './leader/handlers.js'
import { LeaseController } from './leader/lease-controller.js'
import { dutyProblems } from './leader/problems.js'

/** The manager side of the leases under which apps hold locks, singletons and cron jobs. */
export function coordinationManager(deps: FeatureDeps) {
  // Holds the controller of the current term of leadership. Unless this manager leads, `get` throws and `peek` returns undefined.
  const leases = termSlot<LeaseController>(deps)
  return managerFeature({
    handlers: leaseHandlers({ ...deps, leaseController: leases.get }, deps.writer),
    controllers: [({ confirm }) => leases.hold(new LeaseController({ ...deps, confirm }))],
    problems: dutyProblems,
    offers: { leaseLeftMs: (lease: string) => leases.peek()?.leftMs(lease) ?? 0 },
  })
}
