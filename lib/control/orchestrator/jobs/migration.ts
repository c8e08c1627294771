/**
 * Keeps an update from interrupting a migration, which is a job that another service waits for with
 * `service_completed_successfully`. Tasks that have started run to completion, and the new version's run waits for them.
 */

import type { ResolvedServiceSpec, Service } from '../../../model/spec/service.js'
import { type Task, taskStateRank } from '../../../model/tasks/task.js'
import { isMigration, runsMigration } from '../../../protocol/store/resources/service/migrations.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { isSameProgram } from '../program.js'
import { viableTasks } from '../slots.js'

interface PreviousRun {
  readonly tasks: ReadonlySet<Task>
  /** The run's own deadline, if it has one. */
  readonly untilMs: number | undefined
}

/** The started tasks of an earlier version that the job's next run waits for. An explicit restart waits for none. */
export function runningMigrationOf(view: StoreView, job: Service, spec: ResolvedServiceSpec): PreviousRun | undefined {
  if (spec.restart.when === 'any' || spec.mode.schedule !== undefined || job.restartedVersion === job.specVersion)
    return undefined
  // The versions that still have unfinished tasks, and whose task template differs from the current one.
  const earlier = [...view.taskCounts(job.id).cohorts.keys()].filter((version) => !isSameProgram(view, job, spec, version))
  if (earlier.length === 0) return undefined
  const tasks = startedTasksOf(view, job).filter(({ specVersion }) => earlier.includes(specVersion))
  const [first] = tasks
  if (first === undefined || !isMigration(view, job)) return undefined
  const deadlineMs = view.spec(job.id, first.specVersion)?.mode.deadlineMs
  const run = job.runs?.at(-1)
  const startedAtMs = run?.state === 'running' ? run.startedAtMs : first.createdAtMs
  return { tasks: new Set(tasks), untilMs: deadlineMs === undefined ? undefined : startedAtMs + deadlineMs }
}

/**
 * Returns a check, for one plan, of whether a task may be told to run; undefined stands for a new task. A migration may only once
 * it is prepared. Otherwise its node could start it before the leader knows, and a later deploy would stop it as not yet started.
 */
export function runPermitOf(view: StoreView, { id }: Service): (task?: Task) => boolean {
  // Finding out takes a search of the namespace.
  let migrates: boolean | undefined
  return (task) => {
    if (task !== undefined && taskStateRank(task.observed) >= taskStateRank('ready')) return true
    migrates ??= runsMigration(view, { service: id })
    return !migrates
  }
}

/** A task that was told to run may have started, although its node has not reported that yet. */
export function startedTasksOf(view: StoreView, { id }: Service): readonly Task[] {
  return viableTasks(view, [...view.tasksOfService(id)]).filter(
    ({ desired, observed }) => desired === 'running' && taskStateRank(observed) >= taskStateRank('ready'),
  )
}
