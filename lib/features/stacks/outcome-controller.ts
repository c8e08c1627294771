/**
 * Runs on the leader, and records the success of a release (one deploy of a stack) that no client waited for. Until then its
 * outcome is derived from its services, so a later change to them would alter the history.
 */

import { type ControllerLoop, controllerLoop } from '../../control/manager/controllers/controller.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { supports } from '../../model/capabilities.js'
import { inNamespace } from '../../model/tenants/namespace.js'
import { evaluateRelease, isWritten } from './release-result.js'

/** A waiting client reports the outcome itself within this time, which saves a Raft write. */
const gatherMs = 1_000

export function releaseOutcomeController(deps: FeatureDeps): ControllerLoop {
  const { store } = deps
  return controllerLoop(deps, {
    name: 'verdicts',
    gatherMs,
    subscribe: (wake) => [store.onWrite(['release', 'service'], () => wake())],
    async round({ view, submit }) {
      if (!supports(view.cluster, 'releaseResults')) return
      const open = [...view.releases()].filter((each) => each.outcome !== 'succeeded' && isWritten(each))
      for (const release of open) {
        const { outcome, reason } = evaluateRelease(store.view(), release, store.time.peek())
        const ref = { stack: release.stack, id: release.id, ...inNamespace(release.namespace) }
        if (outcome === 'succeeded')
          await submit([{ op: 'release.report', ...ref, stage: 'written', verdict: { outcome, reason } }])
      }
    },
  })
}
