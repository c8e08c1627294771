/**
 * Runs a service's pre-deploy command, such as a database migration, before a new version starts. The command runs as a job of
 * its own, so that its task is never mistaken for a replica.
 */

import { messageOf } from '../../../base/errors.js'
import { oneOffSpec, preDeployLabels, preDeployNameOf } from '../../../model/spec/one-off.js'
import type { PreDeploy } from '../../../model/spec/order.js'
import type { Service } from '../../../model/spec/service.js'
import { specFields } from '../../../model/spec/spec-fields.js'
import { cancellationOf, type RunRecord } from '../../../model/tasks/job-run.js'
import { isTerminal, taskStateRank } from '../../../model/tasks/task.js'
import { taskFailureText, taskStatus } from '../../../model/tasks/task-status.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import { preDeployJobIdOf, preDeployJobOf } from '../../../protocol/store/resources/service/migrations.js'
import { resolveIn } from '../../../protocol/store/resources/service/resolve-in.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { PlanStep } from '../plan.js'
import type { StartGate } from '../start-condition-state.js'
import { isMeantToRun } from '../task-predicates.js'
import { runOf } from './run.js'

const timeoutDefaultMs = specFields.preDeploy.fields.timeoutMs.default

/** True if the job runs the command of the service's current version. */
export function isAwaited(job: Service, service: Service): boolean {
  return job.id === preDeployJobIdOf(service)
}

/** The record of the cancellation, if a stop has interrupted the command of the service's current version. */
export function cancelledPreDeployOf(view: StoreView, service: Service): RunRecord | undefined {
  const job = service.spec.preDeploy && preDeployJobOf(view, service)
  return job && isAwaited(job, service) ? cancellationOf(job) : undefined
}

/**
 * Whether the service's current version may start. The result is `open` once the command has succeeded for that version. Until
 * then, it may carry the operations that create the job or record its success.
 */
export function preDeployGate(view: StoreView, service: Service): StartGate {
  const { id, specVersion, preDeployedVersion, spec } = service
  if (spec.preDeploy === undefined || preDeployedVersion === specVersion) return { state: 'open' }
  const reason = `waits for its pre-deploy task ${preDeployNameOf(service)}`
  const job = preDeployJobOf(view, service)
  if (job === undefined) return planJobCreation(view, service, spec.preDeploy, reason)
  const run = runOf(view, job)
  const failed = run?.failed[0]
  if (!isAwaited(job, service)) {
    // An earlier version's command may be a migration. It is neither interrupted nor run beside the next one.
    if (failed) return { state: 'wait', reason, ops: [{ op: 'service.remove', id: job.id }] }
    const earlier = `waits for the pre-deploy task of an earlier version; to stop that task, use skein service rm ${job.spec.name}`
    return { state: 'wait', reason: earlier, ops: [] }
  }
  const cancelled = cancellationOf(job)
  if (cancelled) return { state: 'failed', reason: cancelled.why ?? '' }
  if (failed) return { state: 'failed', reason: `the pre-deploy task failed: ${taskFailureText(failed)}`, task: failed }
  if (run?.succeeded.length) return { state: 'wait', reason, ops: [{ op: 'service.preDeployed', id, specVersion, job: job.id }] }
  const isStuck = view.taskCounts(job.id).pendingCount > 0
  return { state: 'wait', reason: isStuck ? `${reason}, which has no node yet` : reason, isStuck }
}

/** Fails the job's task when its time is over. Undefined if no task has started and still runs. */
export function overdueStep(view: StoreView, job: Service, nowMs: number): PlanStep | undefined {
  const task = [...view.tasksOfService(job.id)].findLast(isMeantToRun)
  if (task === undefined || taskStateRank(task.observed) < taskStateRank('starting') || isTerminal(task.observed))
    return undefined
  const timeoutMs = Number(job.spec.labels?.[preDeployLabels.timeoutMs]) || timeoutDefaultMs
  if (nowMs < task.observedAtMs + timeoutMs) return { ops: [], wakeAtMs: task.observedAtMs + timeoutMs }
  const status = taskStatus({ code: 'timed-out', detail: `did not end within ${timeoutMs} ms (preDeploy.timeoutMs)` })
  return { ops: [{ op: 'tasks.observe', updates: [{ task: task.handle, state: 'failed', ...status }] }], wakeAtMs: undefined }
}

/** Checks everything that the store would refuse, because a refused plan holds up all other services. */
function planJobCreation(
  view: StoreView,
  service: Service,
  { command, env, timeoutMs = timeoutDefaultMs }: PreDeploy,
  reason: string,
): StartGate {
  const [id, name] = [preDeployJobIdOf(service), preDeployNameOf(service)]
  const namesake = view.serviceByName(name, service.namespace)
  if (namesake !== undefined && namesake.spec.labels?.[preDeployLabels.service] === undefined) {
    return { state: 'failed', reason: `the pre-deploy task needs the name ${name}; remove the service of that name` }
  }
  // A removed service's job still has the name, or a removed job's task still has the id.
  if (namesake !== undefined || [...view.tasksOfService(id)].length > 0) return { state: 'wait', reason, isStuck: true }
  const labels = { [preDeployLabels.service]: service.id, [preDeployLabels.timeoutMs]: String(timeoutMs) }
  try {
    const { spec } = resolveIn(view, service.namespace, { ...oneOffSpec(service, command, env), name, labels })
    return { state: 'wait', reason, ops: [{ op: 'service.create', id, spec, ...inNamespace(service.namespace) }] }
  } catch (error) {
    return { state: 'failed', reason: `the pre-deploy task cannot be created: ${messageOf(error)}` }
  }
}
