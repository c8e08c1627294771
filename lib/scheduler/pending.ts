/**
 * The first phase of a scheduling pass: collects the tasks that wait for a node, grouped by service and spec version. The
 * generators yield empty steps, so that the caller can let the event loop run. Pure, with a cache.
 */
import type { TaskCounts } from '../protocol/store/resources/task/task-counts.js'
import type { StoreView } from '../protocol/store/view.js'
import { awaitsPlacement, groupKeyOf, type TaskGroup } from './groups.js'
import { emptyPlacementStep, type PlacementStep, rowsPerStep } from './step.js'

interface Pending {
  readonly revision: number
  /** The lowest task handle (a task's number in the store), which is that of the oldest task. */
  readonly oldest: number
  /** Handles in slot order, by spec version. */
  readonly versions: ReadonlyMap<number, readonly number[]>
  readonly hasReplacements: boolean
}

export interface PendingGroup extends TaskGroup {
  /** False if every pending task of the service is the first attempt (generation 1) for its slot, or replica. */
  readonly hasReplacements: boolean
}

/**
 * Caches each service's pending tasks until they change. Tasks that find no node stay pending, and every change in the cluster
 * begins another pass.
 */
const pendingCache = new WeakMap<TaskCounts, Pending>()

/**
 * Groups are ordered by their service's oldest pending task, then by spec version. No service starves behind a newer service, and
 * equal views give equal plans. Tasks whose spec has just been deleted are skipped.
 */
export function* pendingGroups(view: StoreView): Generator<PlacementStep, readonly PendingGroup[]> {
  const services: (readonly [string, Pending])[] = []
  let rowsSinceYield = 0
  for (const { id } of [...view.services()]) {
    const taskCounts = view.taskCounts(id)
    if (taskCounts.pendingCount === 0) {
      pendingCache.delete(taskCounts)
      continue
    }
    let pending = pendingCache.get(taskCounts)
    if (pending?.revision !== taskCounts.revision) {
      pending = yield* pendingOf(view, id, taskCounts)
      pendingCache.set(taskCounts, pending)
      rowsSinceYield += taskCounts.pendingCount
    }
    services.push([id, pending])
    if (++rowsSinceYield <= rowsPerStep) continue
    rowsSinceYield = 0
    yield emptyPlacementStep
  }
  return services
    .sort(([, a], [, b]) => a.oldest - b.oldest)
    .flatMap(([service, { versions, hasReplacements }]) =>
      [...versions]
        .sort(([a], [b]) => a - b)
        .flatMap(([specVersion, tasks]) => {
          const spec = view.spec(service, specVersion)
          return spec ? [{ key: groupKeyOf({ service, specVersion }), service, specVersion, spec, tasks, hasReplacements }] : []
        }),
    )
}

function* pendingOf(view: StoreView, service: string, { revision, pending }: TaskCounts): Generator<PlacementStep, Pending> {
  const found = { revision, oldest: Number.POSITIVE_INFINITY, versions: new Map<number, number[]>(), hasReplacements: false }
  let rows = 0
  for (const slot of pending) {
    for (const task of view.tasksOfSlot(service, slot)) {
      if (!awaitsPlacement(task)) continue
      found.oldest = Math.min(found.oldest, task.handle)
      found.hasReplacements ||= task.generation > 1
      if (found.versions.get(task.specVersion)?.push(task.handle) === undefined)
        found.versions.set(task.specVersion, [task.handle])
    }
    if (++rows % rowsPerStep === 0) yield emptyPlacementStep
  }
  return found
}
