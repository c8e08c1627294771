import type { ControlDeps } from '../../control/manager/api/deps.js'
import { controllerLoop } from '../../control/manager/controllers/controller.js'
import type { Controller } from '../../control/manager/controllers/leadership.js'
import { planShortages, type Reconciler } from '../../control/orchestrator/index.js'

/** With the limit below, this pause bounds the entries in the log, however often the amounts change. */
const roundMs = 1_000
const servicesPerRound = 100

/** Records which services lack nodes. It sleeps while no task changes. */
export function shortageController(deps: ControlDeps, reconciler: Pick<Reconciler, 'placementReport'>): Controller {
  return controllerLoop(deps, {
    name: 'shortages',
    wakeOn: ({ kind }) => kind !== 'kv',
    gatherMs: roundMs,
    async round({ view, submit }) {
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
