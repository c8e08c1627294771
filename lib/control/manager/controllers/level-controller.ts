import { findLevel } from '../../../model/level.js'
import type { RaftRunner } from '../../../raft/runner/index.js'
import { type ControllerDeps, controllerLoop } from './controller.js'
import type { Controller } from './leadership.js'
import { levelOp } from './level-op.js'

/**
 * Runs on the leader, and raises the cluster's feature level, the number that enables a release's new features. It rises once all
 * managers support the next level, unless an operator has put it on hold.
 * @param expect The number of managers that the cluster should have. It is stored with the level.
 */
export function levelController(
  deps: ControllerDeps & { readonly raft: Pick<RaftRunner, 'status' | 'observe'> },
  expect?: number,
): Controller {
  const { store, clock, logger, raft } = deps
  return controllerLoop(deps, {
    name: 'level',
    wakeOn: ['node', 'cluster'],
    // A stopped manager holds the level back only until it has lost its vote.
    subscribe: (wake) => [raft.observe(() => wake())],
    async round({ view }) {
      const { cluster } = view
      const levelCheck = cluster && findLevel(cluster, view.nodes(), raft.status().conf.voters)
      if (levelCheck?.type !== 'rise') return
      const { level } = levelCheck
      await store.submit([levelOp(level, { wallMs: clock.wallMs(), expect })], { by: 'leader' })
      logger.info(
        { level },
        'all managers support the next feature level: new features are available, and older releases can no longer be managers',
      )
    },
  })
}
