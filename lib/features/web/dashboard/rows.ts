/**
 * Converts nodes, services, tasks, events and alerts to the rows that the dashboard streams to the browser, and derives the state
 * and colour (`tone`) shown for each. Rows never include environment variables or secrets.
 */

import { commandText } from '../../../base/text/command-text.js'
import { truncateEventText } from '../../../model/event.js'
import { abilitiesOf, driverOf, isContainer } from '../../../model/nodes/driver-abilities.js'
import { describeScope } from '../../../model/problem.js'
import { isFailing } from '../../../model/spec/health.js'
import { modeName } from '../../../model/spec/mode.js'
import { isOneOff } from '../../../model/spec/one-off.js'
import { stackLabel } from '../../../model/stacks/stack-label.js'
import { plainText } from '../../../model/tasks/log-text.js'
import { isUnderWay } from '../../../model/tasks/rollout.js'
import { isTerminal, settledMs } from '../../../model/tasks/task.js'
import { hasReason } from '../../../model/tasks/task-status.js'
import { hiddenValue, isPrivateLabel } from '../../../model/tenants/hidden.js'
import { qualifiedName } from '../../../model/tenants/namespace.js'
import type { ClusterEvent } from '../../../protocol/contract/insight/events.js'
import type { ProblemList } from '../../../protocol/contract/insight/problems.js'
import type { Node } from '../../../protocol/contract/nodes.js'
import type { Rollout, Service } from '../../../protocol/contract/service-state.js'
import type { Status } from '../../../protocol/contract/status.js'
import type { Task } from '../../../protocol/contract/tasks.js'
import type {
  DashboardTaskRow,
  DashboardUsageRow,
  EventRow,
  NodeRow,
  ProblemRow,
  ServiceActionName,
  ServiceRow,
  StatusRow,
} from './protocol.js'

type Condition = Pick<DashboardTaskRow, 'state' | 'tone' | 'why'>

export function statusRow({ cluster, name, leaderName, term, quorum }: Status): StatusRow {
  return { id: cluster, via: name, leader: leaderName, term, ...quorum }
}

export function nodeRow(node: Node): NodeRow {
  const { id, name, state, availability, why, address, reserved, description } = node
  const { cpuNanos = 0, memoryBytes = 0 } = node.description?.resources ?? {}
  const capacity = { cpus: cpuNanos / 1e9, memoryBytes }
  const role = node.raft === 'learner' ? 'learner' : node.role
  const hasDriverTrouble = Object.values(node.description?.driverStatus ?? {}).some(
    ({ trouble, warning }) => (trouble ?? warning) !== undefined,
  )
  const labels = labelTexts(node.labels)
  const facts = description ? [description.hostname, `${description.os} ${description.arch}`] : []
  if (description?.software) facts.push(`skein ${description.software.version}`)
  return { id, name, role, state, availability, why, hasDriverTrouble, address, facts, labels, capacity, reserved }
}

export function serviceRow(service: Service, wallMs: number): ServiceRow {
  const { id, name, spec, desired, rollout } = service
  const { [stackLabel]: stack, ...labels } = spec.labels ?? {}
  const canExec = abilitiesOf(driverOf(spec.task)).exec
  return {
    id,
    name: qualifiedName(service, name),
    stack: stack && qualifiedName(service, stack),
    mode: spec.autoscale ? 'autoscaled' : modeName(spec.mode).replace('replicated-', '').replace('-', ' '),
    isJob: service.job !== undefined,
    policy: policyOf(service),
    targets: targetsOf(service),
    runs: truncateEventText(spec.task.image?.split('@')[0] ?? commandText(spec.task.command ?? [])),
    labels: labelTexts(labels),
    version: service.specVersion,
    desired,
    reached: service.job?.completed ?? service.ready ?? service.running,
    revision: `${service.version} ${rollout?.phase} ${service.job?.state} ${service.running > 0}`,
    verbs: actionsOf(service),
    shell: canExec ? (isContainer(spec.task) ? 'terminal' : 'lines') : undefined,
    rollout: rollout && isOpen(rollout) ? { done: rollout.done, failed: rollout.failed, total: rollout.total } : undefined,
    ...withPlainReason(serviceCondition(service, wallMs)),
  }
}

function isOpen(rollout: Rollout): boolean {
  return isUnderWay(rollout) || rollout.phase === 'paused'
}

function policyOf({ spec: { autoscale, mode } }: Service): string | undefined {
  if (autoscale === undefined) {
    const { cron, timezone = 'UTC' } = mode?.schedule ?? {}
    return cron && `${cron} (${timezone})${mode?.schedule?.suspended ? ', suspended' : ''}`
  }
  return `${autoscale.min} to ${autoscale.max}`
}

function targetsOf({ spec }: Service): string | undefined {
  const { cpu, memory, requestsPerSecond, metric } = spec.autoscale ?? {}
  const targets = [
    requestsPerSecond && `${requestsPerSecond} requests/s`,
    cpu && `${cpu}% CPU`,
    memory && `${memory}% memory`,
    metric && `${metric.name} ${metric.target}`,
  ].filter(Boolean)
  return targets.join(' or ') || undefined
}

function actionsOf({ spec, job, rollout, desired, stopped }: Service): ServiceActionName[] {
  if (stopped) return isOneOff(spec) ? [] : ['start']
  const open = rollout && isOpen(rollout) ? rollout : undefined
  const isCanary = open?.rollback === undefined && (open?.canary?.state ?? 'promoted') !== 'promoted'
  const offered: Record<Exclude<ServiceActionName, 'start'>, boolean> = {
    promote: isCanary,
    abort: isCanary,
    resume: open?.phase === 'paused',
    run: job !== undefined,
    scale: modeName(spec.mode) === 'replicated' && spec.autoscale === undefined,
    restart: job === undefined && desired > 0,
    stop: !isOneOff(spec),
  }
  return (Object.keys(offered) as (keyof typeof offered)[]).filter((verb) => offered[verb])
}

const jobTones = { scheduled: 'off', running: 'busy', succeeded: 'ok', failed: 'bad', stopped: 'off' } as const

/** After the autoscaler has changed a service, missing tasks count as starting for this long, and then as a problem. */
const startsWithinMs = 20_000

function serviceCondition(service: Service, wallMs: number): Condition {
  const { job, gate, rollout, running, ready = running, desired, asleep, scaling, why = '' } = service
  if (service.stopped) return { state: 'stopped', tone: 'off', why: service.stopped.by && `stopped by ${service.stopped.by}` }
  // A `gate` is something that the service's tasks wait for before they start, such as a dependency.
  if (gate !== undefined) return { state: gate.state, tone: gate.state === 'waiting' ? 'busy' : 'bad', why }
  if (job !== undefined) return { state: job.state, tone: jobTones[job.state], why }
  // An earlier rollback must not hide that nothing serves now.
  const isDown = desired > 0 && ready === 0
  if (rollout !== undefined && !asleep && (isUnderWay(rollout) || !isDown)) {
    const { phase, reason = '', rollback, isDismissed } = rollout
    if (phase === 'updating' && (rollout.canary?.state ?? 'promoted') !== 'promoted')
      return { state: 'canary', tone: 'busy', why: reason }
    const isVisible =
      phase === 'rolled-back' ? rollback?.isAutomatic && !isDismissed : phase !== 'completed' && phase !== 'pending'
    if (isVisible) return { state: phase.replace('-', ' '), tone: phase === 'updating' ? 'busy' : 'warn', why: reason }
  }
  // A sleeping service has been scaled to zero until it gets a request.
  if (asleep) return { state: 'asleep', tone: 'off', why: 'the next request wakes it' }
  if (desired === 0) return { state: 'no replicas', tone: 'off', why }
  if (ready < running) return { state: 'not ready', tone: ready === 0 ? 'bad' : 'warn', why }
  if (running >= desired) return { state: 'running', tone: 'ok', why: why || (scaling?.reason ?? '') }
  if (scaling !== undefined && wallMs - scaling.changedAt.getTime() < startsWithinMs)
    return { state: running === 0 ? 'waking' : 'growing', tone: 'busy', why: scaling.reason }
  return running === 0 ? { state: 'not running', tone: 'bad', why } : { state: 'partial', tone: 'warn', why }
}

/**
 * Returns the live tasks, and the last attempt of each slot that has failed. A slot is one replica, and each of its tasks is one
 * attempt to run it.
 * @param tasks In the order of `tasks.list`: slot by slot, newest attempt first.
 */
export function taskRows(tasks: readonly Task[], wallMs: number): DashboardTaskRow[] {
  return tasks.flatMap((task, at) => {
    const { id, service, slot, node, specVersion: version } = task
    const serviceName = qualifiedName(task, task.serviceName)
    const [later, earlier] = [tasks[at - 1], tasks[at + 1]].map((other) =>
      other?.service === service && other.slot === slot ? other : undefined,
    )
    const isLastFailure = later === undefined && hasFailed(task) && task.current && task.desired !== 'remove'
    if (isTerminal(task.observed) && !isLastFailure) return []
    const isRunning = task.observed === 'running' && !task.away
    const lifecycle = { createdAtMs: task.createdAt.getTime(), restarts: restartsOf(tasks, at), isRunning }
    return [
      { id, service, serviceName, slot, node, version, ...lifecycle, ...withPlainReason(taskCondition(task, earlier, wallMs)) },
    ]
  })
}

/** Counts a slot's restarts. Replacements by a rollout or a drain do not count. */
function restartsOf(tasks: readonly Task[], at: number): string {
  let [oldest, count] = [tasks[at] as Task, 0]
  for (let next = tasks[++at]; next?.service === oldest.service && next.slot === oldest.slot; next = tasks[++at]) {
    if (next.specVersion !== oldest.specVersion) return String(count)
    if (hasFailed(next) || next.observed === 'complete') count++
    oldest = next
  }
  // The attempts before the oldest kept task are forgotten. In a first version that keeps failing, they have failed too.
  if (oldest.generation === 1 || count === 0) return String(count)
  return oldest.specVersion === 1 && hasFailed(oldest) ? String(count + oldest.generation - 1) : `${count}+`
}

function taskCondition(task: Task, earlier: Task | undefined, wallMs: number): Condition {
  const { observed: state, desired, why } = task
  if (hasFailed(task)) return { state, tone: 'bad', why: task.exhausted ? `${why}; it will not be restarted` : why }
  if (desired === 'shutdown' || desired === 'remove') return { state: task.away ? 'lost' : 'stopping', tone: 'off', why: '' }
  if (task.away) return { state: 'unreachable', tone: 'warn', why: 'the node is down' }
  if (state === 'running' && hasReason(task, 'program-exited')) return { state: 'exiting', tone: 'warn', why }
  if (state === 'running' && task.ready === false) return { state: 'not ready', tone: 'warn', why }
  if (state === 'running' && isFailing(task)) return { state: 'unhealthy', tone: 'warn', why }
  if (state === 'pending' && !hasReason(task, 'waiting-for-node')) return { state, tone: 'warn', why }
  // A task in a crash loop runs for moments. It must not look healthy during those moments.
  const isSettled = state === 'running' && wallMs - task.updatedAt.getTime() >= settledMs
  if (!isSettled && earlier?.current && hasFailed(earlier))
    return { state: state === 'running' ? 'restarted' : 'restarting', tone: 'warn', why: `last attempt: ${earlier.why}` }
  if (state === 'running' && task.canary) return { state: 'canary', tone: 'busy', why: '' }
  return { state, tone: state === 'running' ? 'ok' : 'busy', why }
}

function hasFailed({ observed }: Task): boolean {
  return observed === 'failed' || observed === 'rejected'
}

/** A reason may quote a task's error or its health check's output. */
function withPlainReason(condition: Condition): Condition {
  return { ...condition, why: plainText(condition.why) }
}

export function eventRow(event: ClusterEvent): EventRow {
  const { id, at, kind, action, detail, by, lines = [] } = event
  const name = qualifiedName(event, event.name)
  return { id: String(id), atMs: at.getTime(), kind, name, action, detail: plainText(detail), by, lines: lines.map(plainText) }
}

export function problemRows({ items, omitted, unchecked = [], limitedTo }: ProblemList): ProblemRow[] {
  const rows = items.map(
    (
      { id, kind, severity, title, detail, remedy, since, stale = false, service, node, affects = [], crash, unknown },
      rank,
    ): ProblemRow => {
      const queue = /^queue\/\w+\/(.+)$/s.exec(id)?.[1]
      const about = [service, node, queue, ...affects].filter((each) => each !== undefined)
      return {
        id,
        rank,
        tone: severity === 'critical' ? 'bad' : 'warn',
        title,
        // The client's detail quotes the error of its last call.
        detail: kind === 'unreachable' ? 'nothing is known about the cluster' : plainText(detail),
        remedy,
        sinceMs: since.getTime(),
        isOld: stale,
        subject: service ?? node ?? queue,
        about,
        ...(unknown && { unknown }),
        ...(crash && { crash: crash.task }),
      }
    },
  )
  if (unchecked.length > 0)
    rows.push({
      ...incompleteListRow(rows.length, 'Not everything could be checked'),
      id: 'unchecked',
      tone: 'off',
      detail: unchecked.join('; '),
    })
  if (limitedTo !== undefined)
    rows.push({
      ...incompleteListRow(rows.length, 'Not shown with this key'),
      id: 'scope',
      tone: 'off',
      detail: describeScope(limitedTo),
    })
  return omitted === 0 ? rows : [...rows, incompleteListRow(rows.length, `${omitted} more problems are not listed`)]
}

/** An entry that says why the list of problems is incomplete. */
function incompleteListRow(rank: number, title: string): ProblemRow {
  return { id: 'remark', rank, tone: 'warn', title, detail: '', remedy: '', about: [] }
}

const metricNames = [
  'cpus',
  'memoryBytes',
  'requestsPerSecond',
  'errorsPerSecond',
  'latencyMs',
  'hostCpus',
  'hostMemoryBytes',
] as const

/** Rounds to three digits, so that a metric that barely moves is not sent again. */
export function usageRow(usage: DashboardUsageRow): DashboardUsageRow {
  const metrics = metricNames.flatMap((name) => (usage[name] === undefined ? [] : [[name, Number(usage[name].toPrecision(3))]]))
  return { id: usage.id, ...Object.fromEntries(metrics) }
}

function labelTexts(labels: Readonly<Record<string, string>> = {}): string[] {
  return Object.entries(labels).map(([key, value]) => truncateEventText(`${key}=${isPrivateLabel(key) ? hiddenValue : value}`))
}
