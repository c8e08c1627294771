/**
 * Computes the API fields of a service that depend on its mode (replicated, global or job) and on its start gate. The gate delays
 * a service's tasks while it waits for something else, such as a dependency or a pre-deploy task.
 */

import type { Service as ServiceRecord } from '../../../../model/spec/service.js'
import { cancellationOf, type RunRecord } from '../../../../model/tasks/job-run.js'
import { taskId } from '../../../../model/tasks/task.js'
import type { JobStatus, PastRun, Service } from '../../../../protocol/contract/service-state.js'
import { stopOf } from '../../../../protocol/store/resources/service/stopped.js'
import type { StoreView } from '../../../../protocol/store/view.js'
import { placementBlocker, summaryOf } from '../../../../scheduler/index.js'
import { desiredOf, outcomeOf, runOf, type StartGate, startGateOf, upcomingMs } from '../../../orchestrator/index.js'

export function presentMode(view: StoreView, service: ServiceRecord): Pick<Service, 'desired' | 'gate' | 'job' | 'why'> {
  const spec = view.spec(service.id, service.specVersion)
  if (spec === undefined) return { desired: 0 }
  const { isGlobal, job } = spec.mode
  if (stopOf(view, service)) return { desired: 0, ...(job && presentStoppedRun(view, service)) }
  const desired = desiredOf(view, spec) + (isGlobal && !job ? runningOnInactiveNodes(view, service) : 0)
  const gate = startGateOf(view, service, spec)
  const blocker = isGlobal && desired === 0 ? placementBlocker(view, service) : undefined
  const why = gate.state === 'open' ? blocker && summaryOf(blocker) : gate.reason
  return { desired, ...presentGate(gate), ...(why && { why }), ...(job && presentRun(view, service, gate)) }
}

function presentGate(gate: StartGate): Pick<Service, 'gate'> {
  if (gate.state === 'open') return {}
  if (gate.state === 'failed') return { gate: { state: 'failed', ...(gate.task && { failedTask: taskId(gate.task) }) } }
  const { isStuck, isRetrying, canaryOf, previousRunOf } = gate
  return {
    gate: {
      state: isStuck && !isRetrying ? 'stuck' : 'waiting',
      ...(canaryOf && { canaryOf }),
      ...(previousRunOf && { previousRunOf }),
    },
  }
}

function presentRun(view: StoreView, service: ServiceRecord, gate: StartGate): Pick<Service, 'job' | 'why'> {
  const run = runOf(view, service)
  const history = presentHistory(view, service)
  if (run === undefined) return { job: { state: 'scheduled', completed: 0, ...history } }
  const fields = { completed: run.succeeded.length, ...history }
  if (gate.state === 'failed') return { job: { state: 'failed', ...fields, exitCode: 1 } }
  const outcome = outcomeOf(run)
  const { state } = outcome
  if (state === 'failed') return { job: { state, ...fields, exitCode: outcome.exitCode }, why: outcome.reason }
  return { job: { state, ...fields, ...(state === 'succeeded' && { exitCode: 0 }) } }
}

function presentStoppedRun(view: StoreView, service: ServiceRecord): Pick<Service, 'job'> {
  const { job } = presentRun(view, service, { state: 'open' })
  return job ? { job: job.state === 'running' || cancellationOf(service) ? { ...job, state: 'stopped' } : job } : {}
}

function presentHistory(view: StoreView, service: ServiceRecord): Partial<JobStatus> {
  const { runs, succeededAtMs, skipped } = service
  const nextMs = service.stopped ? undefined : upcomingMs(view, service)
  return {
    ...(runs && { runs: runs.map(presentPastRun).reverse() }),
    ...(succeededAtMs !== undefined && { lastSuccessAt: new Date(succeededAtMs) }),
    ...(nextMs !== undefined && { nextRunAt: new Date(nextMs) }),
    ...(skipped && { lastSkipped: { from: new Date(skipped.fromMs), to: new Date(skipped.toMs), why: skipped.why } }),
  }
}

function presentPastRun({ startedAtMs, endedAtMs, scheduledForMs, ...fields }: RunRecord): PastRun {
  return {
    ...fields,
    startedAt: new Date(startedAtMs),
    ...(endedAtMs !== undefined && { endedAt: new Date(endedAtMs) }),
    ...(scheduledForMs !== undefined && { scheduledFor: new Date(scheduledForMs) }),
    ...(fields.state === 'succeeded' && { exitCode: 0 }),
  }
}

/** A paused or draining node gets no new task, but the task that it has still belongs to the service. */
function runningOnInactiveNodes(view: StoreView, { id }: ServiceRecord): number {
  const nodes = [...view.runningOfService(id).keys()].map((node) => view.node(node))
  return nodes.filter((node) => node !== undefined && node.availability !== 'active' && node.state !== 'down').length
}
