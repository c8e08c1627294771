/** Stores the success of a release that no client has waited for. A later change of its services then leaves the history alone. */

import { type ControllerLoop, controllerLoop } from '../../control/manager/controllers/controller.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { levelOf } from '../../model/level.js'
import { releaseResultsLevel } from '../../model/stacks/release.js'
import { inNamespace } from '../../model/tenants/namespace.js'
import { evaluateRelease } from './release-result.js'

/** A waiting client reports within this time, which saves the command. */
const gatherMs = 1_000

export function releaseOutcomeController(deps: FeatureDeps): ControllerLoop {
  const { store } = deps
  return controllerLoop(deps, {
    name: 'verdicts',
    gatherMs,
    subscribe: (wake) => [store.onWrite(['release', 'service'], () => wake())],
    async round({ view, submit }) {
      if (levelOf(view.cluster) < releaseResultsLevel) return
      const open = [...view.releases()].filter(({ stage, outcome }) => stage === 'written' && outcome !== 'succeeded')
      for (const release of open) {
        const { outcome, reason } = evaluateRelease(store.view(), release, store.time.peek())
        const ref = { stack: release.stack, id: release.id, ...inNamespace(release.namespace) }
        if (outcome === 'succeeded')
          await submit([{ op: 'release.report', ...ref, stage: 'written', verdict: { outcome, reason } }])
      }
    },
  })
}
