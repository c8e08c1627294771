/** A job or one-shot service that others wait for may be a migration, which a deploy must not interrupt halfway. Pure. */

import { resolveDependency } from '../../../model/spec/order.js'
import type { ResolvedServiceSpec, Service } from '../../../model/spec/service.js'
import { rank, type Task } from '../../../model/tasks/task.js'
import { namespaceOf } from '../../../model/tenants/namespace.js'
import type { View } from '../../../protocol/store/view.js'
import { isSameProgram } from '../program.js'
import { policyOf } from '../rollout/policy.js'
import { ableTasks } from '../slots.js'

interface Migration {
  readonly tasks: ReadonlySet<Task>
  /** The tasks are stopped at this time: after the longest `progressDeadlineMs` of the services that wait. */
  readonly untilMs: number
}

/** The started tasks of an earlier version that the job's next run waits for. An explicit restart waits for none. */
export function runningMigrationOf(view: View, job: Service, spec: ResolvedServiceSpec): Migration | undefined {
  if (spec.restart.when === 'any' || spec.mode.schedule !== undefined || job.restartedVersion === job.specVersion)
    return undefined
  const earlier = [...view.taskCounts(job.id).cohorts.keys()].filter((version) => !isSameProgram(view, job, spec, version))
  if (earlier.length === 0) return undefined
  // A task that was told to run may have started, although its node has not reported that yet.
  const tasks = ableTasks(view, [...view.tasksOfService(job.id)]).filter(
    ({ specVersion, desired, observed }) =>
      earlier.includes(specVersion) && desired === 'running' && rank(observed) >= rank('ready'),
  )
  const deadlines = tasks.length === 0 ? [] : deadlinesOfDependents(view, job)
  return deadlines.length === 0 ? undefined : { tasks: new Set(tasks), untilMs: job.updatedAtMs + Math.max(...deadlines) }
}

function deadlinesOfDependents(view: View, job: Service): readonly number[] {
  return [...view.servicesIn(namespaceOf(job))].flatMap((other) => {
    const waits = other.spec.dependsOn
      ?.map(resolveDependency)
      .some(({ service, condition }) => service === job.spec.name && condition === 'service_completed_successfully')
    const spec = waits ? view.spec(other.id, other.specVersion) : undefined
    return spec === undefined ? [] : policyOf(view, other, spec).progressDeadlineMs
  })
}
