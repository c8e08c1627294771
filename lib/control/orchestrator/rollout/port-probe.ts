/**
 * A new version must accept a connection on its routed ports before it counts as working. These functions choose the tasks that
 * the leader probes, and turn the results into store operations.
 */

import { isFailing } from '../../../model/spec/health.js'
import type { Service } from '../../../model/spec/service.js'
import { type Task, taskId } from '../../../model/tasks/task.js'
import type { TaskPort } from '../../../model/traffic/port.js'
import type { Op } from '../../../protocol/store/command.js'
import { isCutOff } from '../../../protocol/store/resources/routed/tunnels.js'
import { portWaitOf, routedPortsOf } from '../../../protocol/store/resources/service/port-wait.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { isServing } from '../task-predicates.js'
import { isCurrent } from '../update.js'
import { nameOf } from './failure.js'
import { policyOf } from './policy.js'

/**
 * A refused connection is recorded only once the version has run for this long. With less, every ordinary start would cost a
 * write and show a warning.
 */
const quietMs = 3_000
/** One task that accepts is enough. The tasks take turns, so that a few broken nodes fail no version. */
const tasksPerRound = 4
/** The pause grows with the task's age. A version that has failed may still begin to listen. */
const pauseMs = { least: 50, most: 1_000, afterFailure: 5_000 }

export interface PortProbe {
  readonly service: Service
  readonly tasks: readonly Task[]
  readonly ports: readonly TaskPort[]
  /** For how long the version has run. */
  readonly ageMs: number
  /** The time until the next round. */
  readonly pauseMs: number
}

/** Undefined while the version has no running task to probe. */
export function portProbeOf(view: StoreView, service: Service, nowMs: number, round: number): PortProbe | undefined {
  const all = [...view.tasksOfService(service.id)].filter(
    (task) => isServing(task) && !isFailing(task) && isCurrent(view, task) && view.node(task.node ?? '')?.state === 'ready',
  )
  if (all.length === 0) return undefined
  const oldestMs = all.reduce((oldest, { observedAtMs }) => Math.min(oldest, observedAtMs), nowMs)
  const ageMs = nowMs - Math.max(oldestMs, service.rollout?.phaseAtMs ?? 0)
  const from = (round % Math.ceil(all.length / tasksPerRound)) * tasksPerRound
  const mostMs = portWaitOf(view, service)?.hasFailed ? pauseMs.afterFailure : pauseMs.most
  return {
    service,
    tasks: all.slice(from, from + tasksPerRound),
    ports: routedPortsOf(view, service),
    ageMs,
    pauseMs: Math.min(mostMs, Math.max(pauseMs.least, ageMs / 4)),
  }
}

/**
 * Records a probe's result. Only a connection that is refused after the deadline fails the version, so a period without a leader
 * cannot.
 * @param problems For each probed task, why a port did not accept the connection.
 */
export function opsAfterProbe(view: StoreView, probe: PortProbe, problems: readonly (string | undefined)[]): readonly Op[] {
  const { service, tasks, ageMs } = probe
  const { id, specVersion, rollout } = service
  // `known` is the stored result of earlier probes.
  const [spec, known] = [view.spec(id, specVersion), portWaitOf(view, service)]
  const accepting = tasks.find((_, at) => problems[at] === undefined)
  const task = accepting ?? tasks[0]
  if (task === undefined || spec === undefined) return []
  const op = { op: 'service.probed', id, specVersion, task: taskId(task) } as const
  if (accepting !== undefined) return [{ ...op, state: 'accepted', why: '' }]
  const name = nameOf({ view, spec }, task)
  const { progressDeadlineMs } = policyOf(view, service, spec)
  // A version does not fail while its network has a broken tunnel (`isCutOff`).
  if (ageMs >= progressDeadlineMs && !isCutOff(view, service) && !known?.hasFailed && rollout?.phase !== 'paused') {
    const limit = `${progressDeadlineMs / 1000} s (${rollout?.rollback ? 'rollback' : 'update'}.progressDeadlineMs)`
    return [{ ...op, state: 'failed', why: `${name} accepted no connection within ${limit}: ${problems[0]}` }]
  }
  if (ageMs < quietMs || known?.why !== undefined) return []
  return [{ ...op, state: 'waiting', why: `waits for ${name} to accept a connection: ${problems[0]}` }]
}
