/** Turns the API's objects into the rows that the page shows. Pure. Variables and secrets are never copied. */
import type { ClusterEvent } from '../../contract/events.js'
import type { LogLine } from '../../contract/logs.js'
import type { Node } from '../../contract/nodes.js'
import type { Service } from '../../contract/service-state.js'
import type { Status } from '../../contract/status.js'
import type { Task } from '../../contract/tasks.js'
import { clipped } from '../../model/event.js'
import { modeName } from '../../model/mode.js'
import { qualifiedName } from '../../model/namespace.js'
import { isUnderWay } from '../../model/rollout.js'
import { isTerminal, parseTaskId, settledMs, waitingMessage } from '../../model/task.js'
import type { EventRow, LogRow, NodeRow, ServiceRow, StatusRow, TaskRow } from './protocol.js'

type Condition = Pick<TaskRow, 'state' | 'tone' | 'why'>

export function statusRow({ cluster, name, leaderName, term, quorum }: Status): StatusRow {
  return { id: cluster, via: name, leader: leaderName, term, ...quorum }
}

export function nodeRow(node: Node): NodeRow {
  const { id, name, state, availability, why, address, reserved, load } = node
  const { cpuNanos = 0, memoryBytes = 0 } = node.description?.resources ?? {}
  const capacity = { cpus: cpuNanos / 1e9, memoryBytes }
  const role = node.raft === 'learner' ? 'learner' : node.role
  const hasDriverTrouble = Object.values(node.description?.driverStatus ?? {}).some(({ trouble }) => trouble !== undefined)
  const labels = labelTexts(node.labels)
  return { id, name, role, state, availability, why, hasDriverTrouble, address, labels, capacity, reserved, load }
}

export function serviceRow(service: Service): ServiceRow {
  const { id, name, spec, desired, rollout } = service
  const { cpus = 0, memoryBytes = 0 } = spec.task.resources?.reserve ?? {}
  return {
    id,
    name: qualifiedName(service, name),
    mode: modeName(spec.mode),
    runs: clipped(spec.task.image?.split('@')[0] ?? spec.task.command?.join(' ') ?? ''),
    labels: labelTexts(spec.labels),
    version: service.specVersion,
    desired,
    reached: service.job?.completed ?? service.ready ?? service.running,
    reserve: { cpus, memoryBytes },
    rollout: isUnderWay(rollout) || rollout?.phase === 'paused' ? rollout : undefined,
    ...serviceCondition(service),
  }
}

const jobTones = { scheduled: 'off', running: 'busy', succeeded: 'ok', failed: 'bad' } as const

function serviceCondition({ job, gate, rollout, running, ready = running, desired, why = '' }: Service): Condition {
  if (gate !== undefined) return { state: gate.state, tone: gate.state === 'waiting' ? 'busy' : 'bad', why }
  if (job !== undefined) return { state: job.state, tone: jobTones[job.state], why }
  if (rollout !== undefined) {
    const { phase, reason, rollback, isDismissed } = rollout
    if (phase === 'updating' && (rollout.canary?.state ?? 'promoted') !== 'promoted')
      return { state: 'canary', tone: 'busy', why: reason }
    const isShown = phase === 'rolled-back' ? rollback?.isAutomatic && !isDismissed : phase !== 'completed' && phase !== 'pending'
    if (isShown) return { state: phase.replace('-', ' '), tone: phase === 'updating' ? 'busy' : 'warn', why: reason }
  }
  if (desired === 0) return { state: 'stopped', tone: 'off', why }
  if (ready < running) return { state: 'not ready', tone: ready === 0 ? 'bad' : 'warn', why }
  if (running >= desired) return { state: 'running', tone: 'ok', why }
  return running === 0 ? { state: 'not running', tone: 'bad', why } : { state: 'partial', tone: 'warn', why }
}

/**
 * Returns the live tasks, and the last attempt of each slot that has failed.
 * @param tasks In the order of `tasks.list`: slot by slot, newest attempt first.
 */
export function taskRows(tasks: readonly Task[], wallMs: number): TaskRow[] {
  return tasks.flatMap((task, at) => {
    const { id, service, slot, node, specVersion: version } = task
    const serviceName = qualifiedName(task, task.serviceName)
    const [later, earlier] = [tasks[at - 1], tasks[at + 1]].map((other) =>
      other?.service === service && other.slot === slot ? other : undefined,
    )
    const isLastFailure = later === undefined && hasFailed(task) && task.current && task.desired !== 'remove'
    if (isTerminal(task.observed) && !isLastFailure) return []
    return [{ id, service, serviceName, slot, node, version, ...taskCondition(task, earlier, wallMs) }]
  })
}

function taskCondition(task: Task, earlier: Task | undefined, wallMs: number): Condition {
  const { observed: state, desired, why } = task
  if (hasFailed(task)) return { state, tone: 'bad', why: task.exhausted ? `${why}; no further attempt follows` : why }
  if (desired === 'shutdown' || desired === 'remove') return { state: task.away ? 'lost' : 'stopping', tone: 'off', why: '' }
  if (task.away) return { state: 'unreachable', tone: 'warn', why: 'the node is down' }
  if (state === 'running' && task.ready === false) return { state: 'not ready', tone: 'warn', why }
  if (state === 'pending' && why !== waitingMessage) return { state, tone: 'warn', why }
  // A task in a crash loop runs for moments. It must not look healthy during those moments.
  const isSettled = state === 'running' && wallMs - task.updatedAt.getTime() >= settledMs
  if (!isSettled && earlier?.current && hasFailed(earlier))
    return { state: state === 'running' ? 'restarted' : 'restarting', tone: 'warn', why: `last attempt: ${earlier.why}` }
  return { state, tone: state === 'running' ? 'ok' : 'busy', why }
}

function hasFailed({ observed }: Task): boolean {
  return observed === 'failed' || observed === 'rejected'
}

export function eventRow(event: ClusterEvent): EventRow {
  const { id, at, kind, action, detail, by, lines = [] } = event
  const name = qualifiedName(event, event.name)
  return { id: String(id), atMs: at.getTime(), kind, name, action, detail, by, lines }
}

export function logRow({ at, task, node, stream, text }: LogLine): LogRow {
  return { atMs: at.getTime(), source: `#${parseTaskId(task)?.slot} ${node}`, isError: stream === 'stderr', text }
}

function labelTexts(labels: Readonly<Record<string, string>> = {}): string[] {
  return Object.entries(labels).map(([key, value]) => clipped(`${key}=${value}`))
}
