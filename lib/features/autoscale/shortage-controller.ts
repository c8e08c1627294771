import type { ControlDeps } from '../../control/manager/api/deps.js'
import { controllerLoop } from '../../control/manager/controllers/controller.js'
import type { Controller } from '../../control/manager/controllers/leadership.js'
import { planShortages, type Reconciler } from '../../control/orchestrator/index.js'

/** Together with `servicesPerRound`, this pause limits the writes to the Raft log, however often the shortages change. */
const roundMs = 1_000
const servicesPerRound = 100

/**
 * Runs on the leader, and records for each service the extra nodes and resources that its unschedulable tasks need. It is idle
 * while nothing changes.
 */
export function shortageController(deps: ControlDeps, reconciler: Pick<Reconciler, 'placementReport'>): Controller {
  return controllerLoop(deps, {
    name: 'shortages',
    wakeOn: ({ kind }) => kind !== 'kv',
    gatherMs: roundMs,
    async round({ view, submit }) {
      // A placement report shows that the scheduler has tried a task and found no node. `isOpen` means that the plan may change
      // without any write to the store, so another round must follow.
      const { ops, isOpen } = planShortages(
        view,
        deps.store.time.now(),
        ({ handle }) => reconciler.placementReport(handle) !== undefined,
      )
      await submit(ops.slice(0, servicesPerRound))
      return ops.length > 0 || isOpen ? { restMs: roundMs } : undefined
    },
  })
}
