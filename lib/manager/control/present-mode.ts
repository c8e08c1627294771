/** The public fields of a service that depend on its mode and its dependencies. Pure. */

import type { Service } from '../../api/types.js'
import type { Service as ServiceRecord } from '../../model/service.js'
import { taskId } from '../../model/task.js'
import { desiredOf, type Gate, gateOf, outcomeOf, runOf } from '../../orchestrator/index.js'
import { obstacleFor, summaryOf } from '../../scheduler/index.js'
import type { View } from '../../store/view.js'

export function presentMode(view: View, service: ServiceRecord): Pick<Service, 'desired' | 'gate' | 'job' | 'why'> {
  const spec = view.spec(service.id, service.specVersion)
  if (spec === undefined) return { desired: 0 }
  const { isGlobal, job } = spec.mode
  const desired = desiredOf(view, spec) + (isGlobal && !job ? runningOnPaused(view, service) : 0)
  const gate = gateOf(view, service, spec)
  const obstacle = isGlobal && desired === 0 ? obstacleFor(view, service) : undefined
  const why = gate.state === 'open' ? obstacle && summaryOf(obstacle) : gate.reason
  return { desired, ...presentGate(gate), ...(why && { why }), ...(job && presentRun(view, service, gate)) }
}

function presentGate(gate: Gate): Pick<Service, 'gate'> {
  if (gate.state === 'open') return {}
  if (gate.state === 'wait') return { gate: { state: gate.isStuck ? 'stuck' : 'waiting' } }
  return { gate: { state: 'failed', ...(gate.task && { failedTask: taskId(gate.task) }) } }
}

function presentRun(view: View, service: ServiceRecord, gate: Gate): Pick<Service, 'job' | 'why'> {
  const run = runOf(view, service)
  if (run === undefined) return { job: { state: 'scheduled', completed: 0 } }
  const completed = run.succeeded.length
  if (gate.state === 'failed') return { job: { state: 'failed', completed, exitCode: 1 } }
  const outcome = outcomeOf(run)
  const { state } = outcome
  if (state === 'failed') return { job: { state, completed, exitCode: outcome.task.exitCode || 1 }, why: outcome.task.message }
  return { job: { state, completed, ...(state === 'succeeded' && { exitCode: 0 }) } }
}

/** A paused node gets no new task, but the task that it has still belongs to the service. */
function runningOnPaused(view: View, { id }: ServiceRecord): number {
  const nodes = [...view.runningOfService(id).keys()].map((node) => view.node(node))
  return nodes.filter((node) => node?.availability === 'pause' && node.state !== 'down').length
}
