/**
 * Summarises a service's missing, failing or unhealthy tasks as a single problem for `skein status`, explained by its worst slot.
 * A slot is one replica, such as `web.2`, across its successive tasks. Pure.
 */

import { sum } from '../../base/values/sum.js'
import {
  crashOf,
  type FoundProblem,
  joinNonEmpty,
  nodeProblemId,
  type ProblemContext,
  pluralize,
  tasksProblemId,
} from '../../control/manager/problem-context.js'
import {
  closedBecause,
  type ProblemOutcome,
  recovered,
  serviceOutcome,
  unknownBecause,
} from '../../control/manager/problem-outcome.js'
import { lacksDocker, noDockerAdvice } from '../../model/nodes/no-docker.js'
import { hasNodeReason } from '../../model/nodes/node-status.js'
import type { Service } from '../../model/spec/service.js'
import { type Task, taskId } from '../../model/tasks/task.js'
import { hasReason, isFrozen, taskFailureText, taskText } from '../../model/tasks/task-status.js'
import { namespaceOf, qualifiedName } from '../../model/tenants/namespace.js'
import type { Service as PublicService } from '../../protocol/contract/service-state.js'
import { placementHold } from '../../protocol/store/resources/stack/queries.js'
import { activeTransferOf } from '../../protocol/store/resources/transfer/queries.js'
import { boundVolumesOfTask, volumeOwnersOfTask } from '../../protocol/store/resources/volume/queries.js'
import { holdProblemIds } from '../volumes/disks/problems.js'
import { ownerNodesHint, restoreHint } from '../volumes/transfers/data-hints.js'
import { isServer, type SlotProblem, slotProblemKinds, slotProblemsOf, slotsRead } from './slot-problems.js'

/**
 * How long a task may take to start before it is reported: `alone` if no task serves, `beside` if others do. The first is below
 * the 10 s within which failing clients should have an explanation.
 */
const startMs = { alone: 5_000, beside: 120_000 } as const
/** A task may be unplaceable for a moment, for example while its predecessor still holds a port. */
const placementGraceMs = 1_000
/** Longer than `startMs.alone`, so that a known cause comes first. */
const outageMs = 7_000

/** @param nodes The problems of nodes, by node id. */
export function tasksProblem(
  context: ProblemContext,
  service: Service,
  presented: PublicService,
  nodes: ReadonlyMap<string, FoundProblem>,
  slotsMax: number,
): FoundProblem | undefined {
  const { view, nowMs } = context
  const { desired, name } = presented
  // The kinds of slot problem, most informative first: `exhausted` (no more restarts), `failing`, `data` (waits for its volume),
  // `unhealthy`, `looping` (runs now, but keeps crashing), `pending`, `node` (its node is the cause) and `starting`. `finished`
  // counts the slots that have ended on purpose.
  const { slotProblems, finished } = slotProblemsOf(context, service, slotsMax, (node) => nodes.has(node))
  const isJob = presented.job !== undefined
  const away = awayTasks(context, service, nodes)
  const notReady = presented.running - (presented.ready ?? presented.running)
  const unready = Math.max(notReady, slotProblems.filter(({ kind }) => kind === 'unhealthy').length)
  const running = sum(view.runningOfService(service.id).values()) - away.count
  const isShort = isJob || running + finished < desired
  // No task can be serving, even if those on unresponsive nodes still run.
  const isDown = !isJob && desired > finished && running + away.mayServe <= notReady
  // Whether a slot's problem is worth reporting. `isOnTrial`: a crash loop may be over, but its task has not run long enough to
  // be sure.
  const counts = ({ kind, sinceMs = nowMs, task, isOnTrial }: SlotProblem): boolean => {
    if (isOnTrial) return away.count === 0
    if (kind === 'unhealthy' || kind === 'looping') return true
    if (kind === 'pending' && nowMs - sinceMs >= placementGraceMs && context.waitsFor(task) !== undefined) return isShort
    if (kind === 'pending' || kind === 'starting') return isShort && nowMs - sinceMs >= (isDown ? startMs.alone : startMs.beside)
    return isShort
  }
  const order = ({ kind, isOnTrial }: SlotProblem): number =>
    isOnTrial ? slotProblemKinds.length : slotProblemKinds.indexOf(kind)
  // skein has paused this task and cannot resume it, so even a service with other replicas needs an operator now.
  const frozen = slotProblems.find(({ kind, task }) => kind === 'unhealthy' && isFrozen(task))
  const worst = frozen ?? slotProblems.sort((a, b) => order(a) - order(b)).find(counts)
  const isAway = away.count > 0 && running < desired
  if (worst === undefined && !isAway) return isDown || running === 0 ? outageProblem(context, service, presented) : undefined
  const isOfNodes = worst === undefined || worst.kind === 'node'
  const causes = [...new Set([...(worst?.node === undefined ? [] : [worst.node]), ...away.nodes])]
  const subject = qualifiedName(service, name)
  const title = isJob
    ? `Job ${subject} makes no progress`
    : worst?.isLoop || (worst?.kind === 'failing' && !isShort)
      ? `${subject} keeps ${worst.task.observed === 'complete' ? 'exiting' : 'crashing'}`
      : `${subject} ${isAway && context.leaderlessSinceMs !== undefined ? 'is known to run' : 'runs'} ${running} of ${pluralize(desired, 'task')}${unready === 0 ? '' : `, ${unready} not ${presented.ready === undefined ? 'healthy' : 'ready'}`}`
  const { reason, remedy, ways } = worst === undefined ? { reason: '', remedy: '', ways: '' } : explain(context, name, worst)
  // The ids of other problems that keep this task from starting.
  const holds = worst === undefined ? [] : holdProblemIds(context, worst.task)
  const isLoopOfAll = slotProblems.filter(({ kind }) => kind === 'looping').length >= running
  const failsClients = isDown && !isFirstStart(service, worst, nowMs)
  return {
    id: tasksProblemId(service.id),
    kind: isJob ? 'job' : worst?.kind === 'data' ? 'volume' : 'tasks',
    severity: failsClients || frozen || (worst?.isLoop && isLoopOfAll && !isJob) ? 'critical' : 'warning',
    title,
    detail: joinNonEmpty(reason, ...causes.slice(0, 3).map((node) => nodes.get(node)?.title)),
    remedy: ways || (isOfNodes ? remedyOfNodes(context, service) : remedy),
    scope: namespaceOf(service),
    service: service.id,
    sinceMs: worst === undefined ? nodes.get(causes[0] ?? '')?.sinceMs : worst.sinceMs,
    // After repeated crashes, a recovery counts only once the problem has been absent this long.
    relapseMs: isJob ? 0 : (worst?.relapseMs ?? 0),
    ...(worst?.isOnTrial && { unknown: 'it has not run for long enough yet' }),
    ...(holds.length > 0 && { causes: holds }),
    ...(isOfNodes ? { causes: causes.map(nodeProblemId) } : crashOf(worst.task)),
    asEffect: isOfNodes || holds.length > 0 ? `${title}${ways && ` (${ways})`}` : `${title}: ${reason}`,
  }
}

function remedyOfNodes({ view, nowMs }: ProblemContext, { id, specVersion }: Service): string {
  const bringBack = "the cluster's admin can bring the node back"
  const isOutOfReach = (task: Task): boolean =>
    volumeOwnersOfTask(view, task).some(({ node }) => view.node(node)?.state !== 'ready')
  const bound = [...view.tasksOfService(id)].findLast((task) => task.specVersion === specVersion && isOutOfReach(task))
  if (bound === undefined) return `${bringBack}; its tasks move if it stays down`
  return `${bringBack}; the data is there, so its task waits for it${restoreHint(view, bound, nowMs)}`
}

/** The fallback when no cause is known: a service with a route or a port has no serving task. */
function outageProblem(
  { view }: ProblemContext,
  service: Service,
  { id, name, job, gate, why }: PublicService,
): FoundProblem | undefined {
  // A service that waits for its dependencies (its start gate) is reported separately.
  if (job !== undefined || gate !== undefined || !isServer(service.spec)) return undefined
  const last = [...view.tasksOfSlot(id, 1)].at(-1)
  return {
    id: tasksProblemId(id),
    kind: 'tasks',
    severity: 'critical',
    title: `${qualifiedName(service, name)} has no task serving traffic`,
    detail: why ?? (last === undefined ? '' : `${name}.1 is ${last.observed}: ${taskText(last)}`),
    remedy: `see skein service ps ${name}; skein service restart ${name} starts new tasks`,
    scope: namespaceOf(service),
    service: id,
    graceMs: outageMs,
    ...crashOf(last),
  }
}

/** Decides whether the problem has really recovered once it is no longer detected. */
export function endOfTasks(context: ProblemContext, id: string): ProblemOutcome {
  return serviceOutcome(context, id, ({ asleep, job, desired, running, ready = running }, service) => {
    if (asleep) return closedBecause('the service has gone to sleep')
    if (job?.state === 'succeeded') return recovered
    if (job !== undefined && job.state !== 'running') return closedBecause('the run has ended without success')
    const { slotProblems, finished } = slotProblemsOf(context, service, slotsRead.most, () => false)
    // The finder leaves the tasks of a troubled node to that node's entry.
    const hidden = slotProblems.find(({ kind }) => kind === 'unhealthy' || kind === 'looping')
    if (hidden !== undefined) return unknownBecause('its node has a problem', nodeProblemId(hidden.task.node ?? ''))
    if (ready >= (job === undefined ? desired : 1)) return recovered
    if (job === undefined && ready + finished >= desired) return closedBecause('its tasks have exited with 0')
    return unknownBecause('not all of its new tasks are running yet', `rollout/${id}`)
  })
}

/** A new service that pulls its image or warms up has no clients to fail yet. */
function isFirstStart({ provenVersion, rollout }: Service, worst: SlotProblem | undefined, nowMs: number): boolean {
  if (provenVersion !== undefined || rollout !== undefined || worst?.kind !== 'starting') return false
  return worst.task.generation === 1 && nowMs - (worst.sinceMs ?? nowMs) < startMs.beside
}

/** The tasks that are on record as running on nodes that do not respond. `mayServe` counts those that are not known to be gone. */
function awayTasks({ view, isSilent }: ProblemContext, { id }: Service, nodeProblems: ReadonlyMap<string, FoundProblem>) {
  const away = { count: 0, mayServe: 0, nodes: [] as string[] }
  if (nodeProblems.size === 0) return away
  for (const [at, count] of view.runningOfService(id)) {
    const node = nodeProblems.has(at) ? view.node(at) : undefined
    if (node === undefined || (node.state === 'ready' && !isSilent(node))) continue
    away.count += count
    if (node.state !== 'down' || hasNodeReason(node, 'stopped-keeping-tasks')) away.mayServe += count
    away.nodes.push(at)
  }
  away.nodes.sort()
  return away
}

/** A task that exits with 0 in a reused container has a longer text, with advice. */
function completionText(task: Task): string {
  return hasReason(task, 'finished') ? `${taskText(task)} with code 0, but should keep running` : taskText(task)
}

/** Describes a slot's problem. `ways` lists the recovery options for a task that cannot reach its volume's data. */
function explain(context: ProblemContext, service: string, { kind, task }: SlotProblem) {
  const { view, nowMs } = context
  const name = `${service}.${task.slot}`
  const where = task.node === undefined ? '' : ` on ${view.node(task.node)?.name ?? task.node}`
  const logs = `read its output with skein task logs ${taskId(task)}`
  if (kind === 'exhausted') {
    const remedy = `${logs}; fix the cause, then run skein service restart ${service}`
    return { reason: `${name} failed${where} and is not restarted: ${taskFailureText(task)}`, remedy, ways: '' }
  }
  if (kind === 'failing' || kind === 'looping')
    return {
      reason: `${name} ${task.observed === 'rejected' ? 'was rejected' : task.observed === 'complete' ? 'stopped' : 'failed'}${where}: ${task.observed === 'complete' ? completionText(task) : taskFailureText(task)}`,
      remedy: task.observed === 'rejected' ? `it never ran, so fix this cause; skein task why ${name} shows details` : logs,
      ways: '',
    }
  if (kind === 'unhealthy') {
    const remedy = isFrozen(task) ? 'run that on its node; if the command hangs, reboot the node' : logs
    return { reason: `${name}${where}: ${taskText(task)}`, remedy, ways: '' }
  }
  const transfer = activeTransferOf(view, boundVolumesOfTask(view, task))
  const explanation =
    transfer === undefined || transfer.kind === 'copy'
      ? (context.waitsFor(task) ?? placementHold(view, task) ?? taskText(task))
      : `the ${transfer.kind} of its volume to ${transfer.to.nodeName} is in progress`
  // Chat notifications truncate a long remedy, so the option that restores the data comes first.
  const hints =
    restoreHint(view, task, nowMs) + (task.observed === 'pending' ? ownerNodesHint(view, task, explanation, nowMs) : '')
  const reason = `${name} is ${task.observed}${where}${explanation === task.observed || explanation === '' ? '' : `: ${explanation}`}`
  if (kind === 'pending' && lacksDocker(view.spec(task.service, task.specVersion)?.task.driver ?? '', view.nodes()))
    return { reason, remedy: `no node has Docker: ${noDockerAdvice()}`, ways: '' }
  const remedy =
    kind === 'pending'
      ? `add a node, or change the service's requirements; skein task why ${name} shows details`
      : `see skein task why ${name}`
  return { reason, remedy, ways: hints.slice('; '.length) }
}
