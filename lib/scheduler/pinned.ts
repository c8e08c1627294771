/**
 * Places the tasks of a global service. Each task names its node, so the scheduler only checks that the task fits there. Returns
 * the assignments, and a report on why the other nodes refused their tasks. Pure.
 */
import type { StoreView } from '../protocol/store/view.js'
import { explainPlacement } from './explain.js'
import type { NodeFilters } from './filters.js'
import type { TaskGroup } from './groups.js'
import type { NodeTable } from './node-table.js'
import type { PlacementStep } from './step.js'

export function placePinned(
  table: NodeTable,
  filters: NodeFilters,
  group: TaskGroup,
  view: StoreView,
  nowMs: number,
): PlacementStep {
  // Sets `table.headroom`: how many of these tasks each node (a row of the table) can take.
  filters.fillHeadroom()
  const tasks: number[] = []
  const nodes: string[] = []
  const rejecting = new Set<number>()
  for (const handle of group.tasks) {
    const node = view.task(handle)?.pinnedNode ?? ''
    const row = table.row(node)
    if (row === undefined) continue // the node was removed, and the next plan removes the task
    if (table.headroom[row] === 0) {
      rejecting.add(row)
      continue
    }
    table.headroom[row]! -= 1
    // Deducts one task's reservations from the node.
    table.give(row, group.spec, 1)
    tasks.push(handle)
    nodes.push(node)
  }
  return {
    ops: tasks.length > 0 ? [{ op: 'tasks.assign', tasks, nodes }] : [],
    report: rejecting.size > 0 ? explainPlacement(table, filters, group, tasks.length, nowMs, rejecting) : undefined,
  }
}
