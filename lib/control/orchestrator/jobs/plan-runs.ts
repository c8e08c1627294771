/**
 * The leader's housekeeping for jobs: records their run history, starts the scheduled runs that are due, and removes one-off and
 * pre-deploy jobs that are no longer needed. A pre-deploy job runs a command, such as a migration, before a new version of its
 * parent service starts.
 */

import { isOneOff, oneOffLabel, preDeployLabels } from '../../../model/spec/one-off.js'
import type { Service } from '../../../model/spec/service.js'
import { isPaused } from '../../../protocol/store/resources/cluster/rebuild.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { emptyStep, type PlanStep } from '../plan.js'
import { startedTasksOf } from './migration.js'
import { isAwaited, overdueStep } from './pre-deploy.js'
import { outcomeOf, readRun, runOf } from './run.js'
import { historyStep } from './run-history.js'
import { type ScheduleTime, scheduleStep } from './schedule.js'
import { followRollbackOps } from './untried-schedule.js'

/** The output of a one-off job that its caller did not remove can be read for this long after its end. */
export const oneOffRetentionMs = 10 * 60_000

export function* planJobRuns(view: StoreView, instant: ScheduleTime): Generator<PlanStep, void> {
  for (const { id } of [...view.services()].filter(({ spec }) => spec.mode?.job !== undefined)) {
    const job = view.service(id)
    if (job === undefined || isPaused(view, job)) continue
    const { mode, labels = {} } = job.spec
    const ops = mode?.schedule === undefined ? [] : followRollbackOps(view, job)
    if (ops.length > 0) {
      // The other steps would change the record that this update expects. They follow in the next pass.
      yield { ops, wakeAtMs: undefined }
      continue
    }
    const parent = labels[preDeployLabels.service]
    // A one-off job is gone soon after its only run, so it needs a record only for a deadline.
    const hasHistory = !isOneOff(job.spec) || mode?.deadlineMs !== undefined
    const run = hasHistory || mode?.schedule !== undefined ? yield* readRun(view, job, instant.nowMs) : undefined
    if (view.service(id) !== job) continue
    if (hasHistory) yield historyStep(view, job, run, instant.nowMs)
    if (mode?.schedule !== undefined) yield scheduleStep(view, job, run, instant)
    else if (parent !== undefined) yield preDeployStep(view, job, view.service(parent), instant.nowMs)
    else if (labels[oneOffLabel] !== undefined) yield expiryStep(view, job, instant.nowMs)
  }
}

/** A failed job stays while its service is at the same version, because the service would otherwise start the job again. */
function preDeployStep(view: StoreView, job: Service, parent: Service | undefined, nowMs: number): PlanStep {
  if (parent === undefined) return removal(job)
  const overdue = overdueStep(view, job, nowMs)
  if (overdue !== undefined) return overdue
  // The job belongs to the parent's current version. It is removed once its success is recorded.
  if (isAwaited(job, parent)) return parent.preDeployedVersion === parent.specVersion ? removal(job) : emptyStep
  if (startedTasksOf(view, job).length > 0) return emptyStep
  // The service has moved on, so a command that has not started must not start.
  return runOf(view, job)?.failed.length ? expiryStep(view, job, nowMs) : removal(job)
}

function expiryStep(view: StoreView, job: Service, nowMs: number): PlanStep {
  const run = runOf(view, job)
  const outcome = run && outcomeOf(run)
  if (outcome === undefined || outcome.state === 'running') return emptyStep
  const dueMs = outcome.endedAtMs + oneOffRetentionMs
  return dueMs <= nowMs ? removal(job) : { ops: [], wakeAtMs: dueMs }
}

function removal({ id }: Service): PlanStep {
  return { ops: [{ op: 'service.remove', id }], wakeAtMs: undefined }
}
