/**
 * Decides the state of this node's stored tasks after the agent restarts. Each driver is asked for the tasks that still run; a
 * "unit" is its handle for one. Those are adopted, and the other tasks that had started are reported as failed or shut down.
 */

import { effectiveHealth } from '../../../model/spec/health.js'
import { isTerminal, type TaskState, taskStateRank } from '../../../model/tasks/task.js'
import { taskStatus } from '../../../model/tasks/task-status.js'
import { type AssignedTask, reportedStates, type TaskReport } from '../../../protocol/contract/peers/session.js'
import type { Unit } from '../../drivers/driver.js'
import { type MinimalDriver, withUnitDefaults } from '../../drivers/minimal-driver.js'
import { callDriver, type DriverCaller, requireMapByTask } from '../driver-calls.js'
import { assignedOf } from '../driver-input.js'
import { specFor } from '../stored-image.js'
import { isStopWanted } from '../task-states.js'
import type { StoredTask } from './task-db.js'

const reportable: ReadonlySet<TaskState> = new Set(reportedStates)

/**
 * The first report of a newly assigned task. The task must not run if the cluster knows that it has ended, or if it may have
 * started before this node lost its rows.
 */
export function newReport({ id, ended }: AssignedTask, hasForgotten = false): TaskReport {
  if (ended === undefined && hasForgotten) return { id, state: 'failed', ...taskStatus({ code: 'peer-restarted' }) }
  if (ended === undefined) return { id, state: 'assigned', ...taskStatus({ code: 'assigned' }) }
  return { id, state: reportableState(ended), ...taskStatus({ code: 'other', detail: 'ended before' }) }
}

/**
 * Maps states that only managers may set, such as `orphaned`, to `shutdown`. A manager would refuse a worker's whole message for
 * one such state.
 */
function reportableState(state: TaskState): TaskState {
  return reportable.has(state) ? state : 'shutdown'
}

/** Asks the driver for the units of tasks that may still run. Without `recover`, no unit outlives the peer. */
export async function recoverWith(
  driver: MinimalDriver,
  rows: readonly StoredTask[],
  node: string,
  caller: DriverCaller,
): Promise<ReadonlyMap<string, Unit>> {
  const tasks = rows
    .filter((row) => row.task.spec.driver === driver.name && mayRun(row.report))
    .map(({ task }) => assignedOf(structuredClone(task), node))
  const units = await callDriver(
    driver,
    'recover',
    async () =>
      requireMapByTask('recover', await driver.recover?.(tasks.map((task) => ({ ...task, spec: specFor(driver, task.spec) })))),
    caller,
  )
  return new Map(units.entries().map(([id, unit]) => [id, withUnitDefaults(unit)]))
}

export function mayRun({ state }: TaskReport): boolean {
  return taskStateRank(state) >= taskStateRank('starting') && !isTerminal(state)
}

/**
 * A task's report after a restart; the same object if nothing changed. A task that ran and is gone counts as a failed attempt,
 * because it may have crashed the peer.
 */
export function afterRestart({ task, report }: StoredTask, unit: Unit | undefined): TaskReport {
  if (!reportable.has(report.state)) return { ...report, state: reportableState(report.state) }
  if (!mayRun(report)) return report
  // A recovered task that was never healthy must still pass its checks.
  if (unit && (task.spec.ready ?? effectiveHealth(task.spec.health, unit.imageHealth))) return report
  if (unit) return report.state === 'running' ? report : { id: report.id, state: 'running', ...taskStatus({ code: 'adopted' }) }
  return { id: report.id, state: isStopWanted(task.desired) ? 'shutdown' : 'failed', ...taskStatus({ code: 'peer-restarted' }) }
}
