/**
 * Rules for how rows gossiped by workers may change the store. Pure.
 *
 * 1. Only raft creates tasks and sets desired states. A row for an unknown task is ignored. When the worker reports that task
 *    over its session, `term` instructs it to forget the task.
 * 2. A row counts only if it comes from the task's assigned node. A task id includes the generation, and each generation is
 *    assigned once, so a row from an earlier attempt cannot affect a later attempt. A manager that went back to a snapshot
 *    reuses generations, so the creation times must match too.
 * 3. Observed states only advance, and terminal states are final.
 * 4. A row's age is the time since its owner's last update, measured on the local clock.
 *
 * Rows never decide whether a node is down. See `node-liveness`.
 */

import type { TaskObservation } from '../../model/command.js'
import { canAdvance, isOtherTask } from '../../model/tasks/task.js'
import { type LoadRow, loadPeriodMs, type TaskStatusRow } from '../../protocol/contract/peers/worker-rows.js'
import type { StoreView } from '../../protocol/store/view.js'

/** A task's row in the gossip table. */
export interface ObservedRow {
  /** The node that wrote the row. */
  readonly owner: string
  /** Task id. */
  readonly key: string
  readonly value: TaskStatusRow
}

/** Returns the observations to record, in the order of the rows. */
export function findInRows(rows: Iterable<ObservedRow>, view: StoreView): readonly TaskObservation[] {
  const updates: TaskObservation[] = []
  for (const { owner, key, value } of rows) {
    const task = view.taskById(key)
    if (task === undefined || task.node !== owner || !canAdvance(task.observed, value.state)) continue
    const { createdAtMs, ...stored } = value
    if (!isOtherTask(task, { createdAtMs })) updates.push({ task: task.handle, ...stored })
  }
  return updates
}

/** A load report is stale after this many reporting periods. */
const freshPeriods = 3

/** Returns the node's load report unless it is stale. */
export function freshLoad(row: LoadRow | undefined, ageMs: number | undefined): LoadRow | undefined {
  return ageMs === undefined || ageMs > freshPeriods * loadPeriodMs ? undefined : row
}
