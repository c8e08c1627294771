/** Explains why a running task is not updated when no node can take the new version. Pure. */

import type { TaskReason } from '../../model/reasons/task.js'
import { isTerminal, type Task } from '../../model/tasks/task.js'
import type { StoreView } from '../../protocol/store/view.js'
import { placementBlocker, summaryOf } from '../../scheduler/index.js'
import { freshnessOf } from './update.js'
import { ViewCache } from './view-cache.js'

/** Undefined if the task is current or can be replaced. */
export function blockedUpdateReason(view: StoreView, task: Task): TaskReason | undefined {
  if (isTerminal(task.observed) || task.desired !== 'running' || task.node === undefined) return undefined
  const freshness = freshnessOf(view, task.service)
  if (freshness === undefined || freshness.isCurrent(task) || freshness.canReplace(task)) return undefined
  const blocker = blockerOf(view, task.service)
  if (blocker === undefined) return undefined
  // A task that already has the current version is outdated only by an affinity rule (`placement.with` or `apartFrom`).
  const rule = task.specVersion === view.service(task.service)?.specVersion ? freshness.brokenRule(task) : undefined
  if (rule === undefined) return { code: 'update-blocked', detail: blocker }
  return {
    code: 'move-blocked',
    detail: `cannot ${rule.kind === 'with' ? 'follow' : 'move away from'} ${rule.service}: ${blocker}`,
  }
}

const cache = new ViewCache<string | undefined>()

function blockerOf(view: StoreView, id: string): string | undefined {
  return cache.get(view, id, () => {
    const service = view.service(id)
    const report = service && placementBlocker(view, service)
    return report && summaryOf(report)
  })
}
