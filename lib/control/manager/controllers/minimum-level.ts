/** Opens a cluster that an old release has written. This is the only migration of stored data: the store does the rest. */

import type { Clock } from '../../../base/clock.js'
import type { Logger } from '../../../base/logger.js'
import { minimumLevel } from '../../../base/version.js'
import { heldLevelOf, levelOf } from '../../../model/level.js'
import type { Store } from '../../../protocol/store/store.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { RaftRunner } from '../../../raft/runner/index.js'
import { levelOp } from './level-op.js'

interface MinimumLevelDeps {
  readonly store: Pick<Store, 'view' | 'submit'>
  readonly raft: Pick<RaftRunner, 'read'>
  readonly clock: Clock
  readonly logger: Logger
  readonly expect?: number | undefined
}

/**
 * Raises the cluster to the minimum feature level. A new leader awaits this before it starts its controllers and handlers, so they
 * never see a lower level. It is safe whatever the nodes' records say, because older managers cannot connect.
 * @throws {SkeinError} as `Store.submit`
 */
export async function raiseToMinimumLevel({ store, raft, clock, logger, expect }: MinimumLevelDeps): Promise<void> {
  const isReached = (): boolean => levelOf(store.view().cluster) >= minimumLevel
  if (isReached()) return
  // The rest of the log may have the rise, and has the records that the operation is built from.
  await raft.read({ isUrgent: true })
  if (isReached()) return
  const view = store.view()
  logger.warn(
    { from: levelOf(view.cluster), to: minimumLevel },
    'raising the feature level to the minimum of this release; older nodes must be upgraded',
  )
  if ([...view.nodes()].some((node) => heldLevelOf(node) < minimumLevel))
    logger.warn({ level: minimumLevel }, 'a hold below the minimum feature level now holds the minimum; see skein level show')
  const op = levelOp(minimumLevel, { wallMs: clock.wallMs(), expect, isEphemeral: hasEphemeralFounder(view) })
  await store.submit([op], { by: 'leader' })
}

function hasEphemeralFounder(view: StoreView): boolean {
  const managers = [...view.nodes()].filter(({ role }) => role === 'manager')
  const founders = managers.filter(({ createdAtMs }) => createdAtMs === view.cluster?.createdAtMs)
  return (founders.length > 0 ? founders : managers).some((each) => each.isEphemeral === true)
}
