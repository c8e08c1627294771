import { findLevel, levelOf } from '../../../model/level.js'
import { type ControllerDeps, controllerLoop } from './controller.js'
import type { Controller } from './leadership.js'
import { levelOp } from './level-op.js'

/**
 * Runs on the leader, and raises the cluster's feature level, the number that enables a release's new features. It rises once all
 * managers support the next level, unless an operator has put it on hold.
 * @param expect The number of managers that the cluster should have. It is stored with the level.
 */
export function levelController(deps: ControllerDeps, expect?: number): Controller {
  const { store, clock, logger } = deps
  return controllerLoop(deps, {
    name: 'level',
    wakeOn: ['node', 'cluster'],
    async round({ view }) {
      const { cluster } = view
      const levelCheck = cluster && findLevel(cluster, view.nodes())
      if (levelCheck?.type !== 'rise') return
      const { level } = levelCheck
      const managers = [...view.nodes()].filter(({ role }) => role === 'manager')
      const founders = managers.filter(({ createdAtMs }) => createdAtMs === cluster?.createdAtMs)
      // If a manager that bootstrapped the cluster has no data directory, an earlier cluster may have vanished. The fencing
      // tokens of locks then start from the wall clock.
      const isEphemeral = (founders.length > 0 ? founders : managers).some((each) => each.isEphemeral === true)
      const op = levelOp(level, { from: levelOf(cluster), wallMs: clock.wallMs(), expect, isEphemeral })
      await store.submit([op], { by: 'leader' })
      logger.info(
        { level },
        'all managers support the next feature level: new features are available, and older releases can no longer be managers',
      )
    },
  })
}
