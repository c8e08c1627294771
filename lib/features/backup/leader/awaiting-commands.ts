import { backupModesOf } from '../../../control/orchestrator/volumes/backup-modes.js'
import { schedulesOf } from '../../../control/orchestrator/volumes/schedules.js'
import { groupOf } from '../../../protocol/store/resources/transfer/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'

/**
 * Returns those of the named volumes whose backup must wait for a service's backup command or `before` hook, either of which may
 * hang.
 */
export function awaitingCommands(view: StoreView, names: readonly string[]): readonly string[] {
  const modeOf = backupModesOf(view)
  // A hook delays its whole group: the volumes that are read together, because a task shares them or their paths overlap.
  const hooks = schedulesOf(view).filter(({ backup }) => backup.before !== undefined)
  const hooked = new Set(hooks.flatMap((each) => groupOf(view, each.names, each.node)))
  return names.filter((name) => modeOf(name).mode === 'command' || hooked.has(name))
}
