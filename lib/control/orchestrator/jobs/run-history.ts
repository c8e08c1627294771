/**
 * Keeps a job's stored run history (`runs`) in step with its tasks, and times a run out at its deadline. A run is one execution
 * of the job, identified by its spec version. A run is skipped if a rollback or a restore has written the job's spec without running
 * it.
 */

import { truncateEventText } from '../../../model/event.js'
import type { Service } from '../../../model/spec/service.js'
import { isSkipped } from '../../../model/tasks/short-runs.js'
import { taskText } from '../../../model/tasks/task-status.js'
import type { JobOp } from '../../../protocol/store/resources/service/job-ops.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { emptyStep, type PlanStep } from '../plan.js'
import { runningMigrationOf } from './migration.js'
import { outcomeOf, type ServiceRun } from './run.js'

type Recorded = Extract<JobOp, { op: 'job.record' }>['run']

export function historyStep(view: StoreView, job: Service, run: ServiceRun | undefined, nowMs: number): PlanStep {
  // The next run, and its deadline, begin only after the migration that it waits for.
  if (run === undefined || runningMigrationOf(view, job, run.spec) !== undefined) return emptyStep
  const closed = closingOfEarlier(view, job, run, nowMs)
  const { ops, wakeAtMs } =
    isSkipped(job) && job.runs?.at(-1)?.specVersion !== job.specVersion ? emptyStep : currentStep(job, run, nowMs)
  if (closed === undefined) return { ops, wakeAtMs }
  return { ops: [{ op: 'job.record', id: job.id, specVersion: job.specVersion, run: closed }, ...ops], wakeAtMs }
}

/** The end of an earlier version's run that was allowed to finish, or that no new run replaces. */
function closingOfEarlier(view: StoreView, job: Service, run: ServiceRun, nowMs: number): Recorded | undefined {
  const { state, specVersion = 0, startedAtMs = 0 } = job.runs?.at(-1) ?? {}
  if (state !== 'running' || specVersion === run.service.specVersion) return undefined
  // The earlier run's last task in each slot (required completion) that has not begun the new run.
  const lasts = run.waiting.map(({ slot }) => slot.tasks.at(-1)).filter((task) => task?.specVersion === specVersion)
  const wanted = Math.max(1, lasts.length, view.spec(job.id, specVersion)?.mode.replicas ?? 0)
  if (lasts.filter((task) => task?.observed === 'complete').length === wanted) return { specVersion, state: 'succeeded' }
  const failed = lasts.find((task) => task?.observed === 'failed')
  if (failed !== undefined)
    return { specVersion, state: 'failed', why: truncateEventText(taskText(failed)), exitCode: failed.exitCode || 1 }
  const deadlineMs = view.spec(job.id, specVersion)?.mode.deadlineMs
  if (deadlineMs !== undefined && nowMs >= startedAtMs + deadlineMs) return { specVersion, ...timedOut(deadlineMs) }
  return isSkipped(job) ? { specVersion, state: 'stopped', why: 'its stack was rolled back' } : undefined
}

function currentStep(job: Service, run: ServiceRun, nowMs: number): PlanStep {
  const { specVersion } = run.service
  const record = (...runs: readonly Omit<Recorded, 'specVersion'>[]): PlanStep => ({
    ops: runs.map((each) => ({ op: 'job.record', id: job.id, specVersion: job.specVersion, run: { specVersion, ...each } })),
    wakeAtMs: undefined,
  })
  const outcome = outcomeOf(run)
  const last = job.runs?.at(-1)
  const isOpen = last?.state === 'running' && last.specVersion === specVersion
  if (outcome.state !== 'running') {
    const { state } = outcome
    const end = state === 'failed' ? { state, why: truncateEventText(outcome.reason), exitCode: outcome.exitCode } : { state }
    if (isOpen) return record(end)
    // The run may have begun under an old release that kept no history, or may have ended between two passes.
    const isUnrecorded =
      last?.specVersion !== specVersion && [...run.succeeded, ...run.failed].some((task) => task.specVersion === specVersion)
    return isUnrecorded || last?.state === 'running' ? record({ state: 'running' }, end) : emptyStep
  }
  if (!isOpen) return record({ state: 'running' })
  // The current deadline applies, so that an operator can end a run that hangs.
  const deadlineMs = job.spec.mode?.deadlineMs
  if (deadlineMs === undefined) return emptyStep
  if (nowMs < last.startedAtMs + deadlineMs) return { ops: [], wakeAtMs: last.startedAtMs + deadlineMs }
  return record(timedOut(deadlineMs))
}

function timedOut(deadlineMs: number): Omit<Recorded, 'specVersion'> {
  return { state: 'timed-out', why: `did not end within its deadline of ${deadlineMs / 1000} s`, exitCode: 1 }
}
