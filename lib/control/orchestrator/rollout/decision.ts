/**
 * Decides on the leader whether a rollout continues, completes, pauses or rolls back, and keeps its stored status up to date. A
 * slot is one replica. A version is proven, and later counts as `good`, once a task has run it for the whole monitor period. The
 * gate delays a version until its dependencies and pre-deploy task are done.
 */

import { SkeinError } from '../../../base/errors.js'
import { describeData } from '../../../model/data/volume.js'
import { legacyServiceText } from '../../../model/legacy-text/service.js'
import { isUnready } from '../../../model/spec/health.js'
import { lastGood, type RetainedVersion, type Rollout, type RolloutStep, restoresGood } from '../../../model/tasks/rollout.js'
import { type Task, taskId } from '../../../model/tasks/task.js'
import { hasReason, taskText } from '../../../model/tasks/task-status.js'
import type { Op } from '../../../protocol/store/command.js'
import { rebuildHold } from '../../../protocol/store/resources/cluster/rebuild.js'
import { networkProblemOf } from '../../../protocol/store/resources/routed/tunnels.js'
import { volumeOwnersOfTask } from '../../../protocol/store/resources/volume/queries.js'
import { placementBlocker, summaryOf } from '../../../scheduler/index.js'
import type { NodeSilence } from '../fencing.js'
import { isIdle } from '../global.js'
import type { PlanStep } from '../plan.js'
import { type MemberWait, membersOf } from '../stops/members.js'
import { taskTier } from '../stops/task-ranking.js'
import { isLeftUnhealthy } from '../task-predicates.js'
import type { CanaryDecision } from './canary-decision.js'
import { awaitsNetwork, type RolloutContext } from './context.js'
import { nameOf, type RolloutFailure } from './failure.js'
import { hasTooManyFailures } from './policy.js'
import { confirmAfterMs, proofOf } from './proof.js'
import type { ReplacementPlan } from './replacement.js'
import { rollbackOp } from './rollback.js'
import type { SlotSummary } from './slot-summary.js'

export interface RolloutDecision extends PlanStep {
  /** The rollout has failed, so the rest of this plan is void. */
  readonly isHalted: boolean
}

/** What one plan does about a service's outdated tasks. */
export interface Steering {
  readonly moves: ReplacementPlan
  readonly decision: RolloutDecision
  readonly surplus?: readonly Task[] | undefined
}

export const noRolloutDecision: RolloutDecision = { ops: [], wakeAtMs: undefined, isHalted: false }

export function decideRollout(
  context: RolloutContext,
  summary: SlotSummary,
  moves: ReplacementPlan,
  silence: NodeSilence,
  canary?: CanaryDecision,
): RolloutDecision {
  // `port` is set until the new version has accepted a connection on its routed ports.
  const { view, service, spec, policy, gate, port, nowMs } = context
  const { rollout } = service
  if (rollout === undefined) return noRolloutDecision
  const { specVersion, phase } = rollout
  const { done, total, deadlineAtMs, failures, failed } = summary
  const step: RolloutStep = { specVersion, phase, done, total, failed: [...failures.keys()], reason: '' }
  const [failure] = failures.values()
  if (gate.state === 'failed') return halt(context, step, gate)
  if (failure !== undefined && hasTooManyFailures(policy, failed.size, total)) return halt(context, step, failure)
  // While its tasks cannot reach each other, a version neither passes nor fails.
  const networkProblem = awaitsNetwork(context) ? networkProblemOf(view, service) : undefined
  if (networkProblem !== undefined) return recordStep(context, rollout, { ...step, reason: networkProblem })
  if (port?.hasFailed) {
    // No task has accepted a connection, so no policy tolerates this failure.
    const task = view.taskById(port.task ?? '')
    return halt(context, { ...step, failed: task === undefined ? step.failed : [task.slot] }, { task, reason: port.why ?? '' })
  }
  // No slot is left to update or monitor. The rollout ends once the version is proven. An `unconfirmed` proof still needs a
  // report from a node.
  if (gate.state === 'open' && summary.open === 0 && canary === undefined) {
    const proof = restoresGood(service) ? 'confirmed' : proofOf(context, summary, silence)
    if (proof === 'confirmed') {
      const reason = failed.size === 0 ? '' : `the version failed in ${failed.size} of ${total} slots, which the policy allows`
      return recordStep(context, rollout, { ...step, phase: phase === 'updating' ? 'completed' : 'rolled-back', reason })
    }
    if (proof === 'unconfirmed') return { ...recordStep(context, rollout, step), wakeAtMs: nowMs + confirmAfterMs }
    if (failed.size > 0 && summary.failedAgain.size === failed.size)
      return halt(context, step, { task: failure?.task, reason: 'the version failed in every slot that it reached' })
  }
  // Neither wait is the version's fault, so neither has a deadline.
  if (isIdle(view, service.id, spec))
    return recordStep(context, rollout, { ...step, reason: legacyServiceText({ code: 'rollout-untried' }) })
  if (![...view.nodes()].some(({ state }) => state === 'ready'))
    return recordStep(context, rollout, { ...step, reason: 'no node is ready' })
  const hasMoves = moves.begun.length + moves.stopped.length + moves.replaced.length > 0
  const member = hasMoves || (canary !== undefined && canary.type !== 'stuck') ? undefined : memberWaitOf(context, summary)
  if (member !== undefined) return awaitMember(context, rollout, step, member)
  if (canary !== undefined && gate.state === 'open')
    return followCanary(context, rollout, { ...step, ...(deadlineAtMs !== undefined && { deadlineAtMs }) }, summary, canary)
  if (gate.state === 'wait' && gate.canaryOf !== undefined && isDownOnSuperseded(context))
    return runProgressDeadline(context, rollout, step, { reason: `${gate.reason}, and no task works meanwhile` })
  // While something is in progress that ends by itself or has its own deadline, only record what the rollout waits for.
  if (gate.state === 'wait' ? !gate.isStuck : (summary.isMoving && !isOnlyLooping(context, summary)) || hasMoves) {
    const { waitingForData: task, unresponsive } = summary
    const unreported = unresponsive && `waits for node ${unresponsive} to report on its new tasks`
    const ownReason =
      task === undefined ? (summary.unobserved ?? port?.why ?? unreported ?? '') : `${nameOf(context, task)} ${taskText(task)}`
    const reason = gate.state === 'wait' ? gate.reason : ownReason
    return recordStep(context, rollout, { ...step, reason, ...(deadlineAtMs !== undefined && { deadlineAtMs }) })
  }
  if (gate.state === 'open' && policy.order === 'start-first' && summary.open > 0 && summary.open <= summary.failedAgain.size)
    return pause(context, step, leftBehind(context, summary.open))
  // The time counts during a retry, but only its failure ends the wait.
  if (gate.state === 'wait' && gate.isRetrying)
    return recordStep(context, rollout, { ...step, reason: gate.reason, stuckSinceMs: rollout.stuckSinceMs ?? context.nowMs })
  if (gate.state === 'wait') return runProgressDeadline(context, rollout, step, gate)
  // The lost node is not the version's fault, and a rollback would run the old version on data that the new one has changed.
  if (context.trial?.awaited?.size && summary.unready === undefined && failed.size === 0)
    return recordStep(context, rollout, { ...step, reason: blockerOf(context, summary) })
  return handleBlocked(context, rollout, step, summary, unreadyIn(context, summary.unready))
}

/** The wait for a member of the service's group, unless one of the rollout's own tasks is still on trial. */
function memberWaitOf({ gate, ranking }: RolloutContext, summary: SlotSummary): MemberWait | undefined {
  const members = membersOf(ranking)
  const isOnTrial = summary.settling + summary.failedAgain.size > 0 || (summary.deadlineAtMs ?? summary.unready) !== undefined
  if (members === undefined || isOnTrial) return undefined
  return gate.state === 'wait' ? members.waitForAnyOf(gate.blockedBy ?? []) : (summary.memberWait ?? members.waitForHost)
}

/** That wait is not the version's fault, so it has no deadline. If it may last, dependents go on while the group works. */
function awaitMember(context: RolloutContext, rollout: Rollout, step: RolloutStep, wait: MemberWait): RolloutDecision {
  const awaitsMember = wait.isLasting && membersOf(context.ranking)?.anyWorks
  return {
    ...recordStep(context, rollout, { ...step, reason: wait.reason, ...(awaitsMember && { awaitsMember }) }),
    wakeAtMs: wait.untilMs,
  }
}

/**
 * Handles a rollout in which no slot can advance. The progress deadline runs, unless the cause may be a task that its node cannot
 * observe, and no new task is to blame.
 */
function handleBlocked(
  context: RolloutContext,
  rollout: Rollout,
  step: RolloutStep,
  summary: SlotSummary,
  unready: RolloutFailure | undefined,
): RolloutDecision {
  if (unready !== undefined) return runProgressDeadline(context, rollout, step, unready)
  if (summary.unobserved !== undefined && summary.failedAgain.size === 0)
    return recordStep(context, rollout, { ...step, reason: summary.unobserved })
  return runProgressDeadline(context, rollout, step, {
    reason: `${context.canary ? 'a canary cannot start: ' : ''}${blockerOf(context, summary)}`,
  })
}

/** True if an unproven version has replaced the good tasks, and does not work. Its rollback must not wait for an operator. */
function isDownOnSuperseded({ view, service, ranking }: RolloutContext): boolean {
  const good = lastGood(service.kept)?.specVersion ?? Number.POSITIVE_INFINITY
  const tasks = [...view.tasksOfService(service.id)].filter(({ desired }) => desired !== 'remove')
  // The ranking rates a superseded version as `doubtful` however well it runs, so its task's own monitor period decides.
  const isDown = (task: Task): boolean => {
    const works = ranking.works(task, taskTier.doubtful)
    return works === 'no' || (works === 'yes' && ranking.of(task) < taskTier.good && !ranking.hasPassedMonitor(task))
  }
  return tasks.some(({ specVersion }) => specVersion > good && !ranking.isGood(specVersion)) && tasks.every(isDown)
}

function followCanary(
  context: RolloutContext,
  rollout: Rollout,
  step: RolloutStep,
  summary: SlotSummary,
  decision: CanaryDecision,
): RolloutDecision {
  if (decision.type === 'failed') return halt(context, step, decision.failure)
  if (decision.type === 'waits')
    return recordStep(context, rollout, { ...step, reason: summary.memberWait?.reason ?? summary.unobserved ?? decision.reason })
  // `doubted`: the evidence does not suffice for a promotion.
  if (decision.type === 'doubted') return runProgressDeadline(context, rollout, step, decision.failure)
  if (decision.type === 'stuck') return handleBlocked(context, rollout, step, summary, unreadyIn(context, decision.task))
  const { type: stage, ...fields } = decision
  const advance: Op = { op: 'rollout.canary', id: context.service.id, specVersion: rollout.specVersion, stage, ...fields }
  return { ...noRolloutDecision, ops: [...recordStep(context, rollout, step).ops, advance] }
}

function unreadyIn(context: RolloutContext, task: Task | undefined): RolloutFailure | undefined {
  if (task && isLeftUnhealthy(context.view, task)) return { task, reason: `${nameOf(context, task)} ${taskText(task)}` }
  return task && isUnready(task) ? { task, reason: `${nameOf(context, task)} is ${taskText(task)}` } : undefined
}

/** Lets the deadline run, and fails the rollout at its end. */
function runProgressDeadline(
  context: RolloutContext,
  rollout: Rollout,
  step: RolloutStep,
  { reason, task }: RolloutFailure,
): RolloutDecision {
  const { view, service, policy, nowMs } = context
  // Data may take hours to return from a backup. A rollback would undo the change that lets it return, such as a new constraint.
  const [hold] = (view.cluster?.rebuild ? pendingTasks(view, service.id) : []).flatMap((each) => {
    const reason = rebuildHold(view, each)
    return reason === undefined ? [] : `slot ${each.slot} ${reason}`
  })
  if (hold !== undefined) return recordStep(context, rollout, { ...step, reason: hold })
  const stuckSinceMs = rollout.stuckSinceMs ?? nowMs
  const endMs = stuckSinceMs + policy.progressDeadlineMs
  if (nowMs >= endMs)
    return halt(context, step, { task, reason: `no progress for ${policy.progressDeadlineMs / 1000} s: ${reason}` })
  return recordStep(context, rollout, { ...step, reason, stuckSinceMs, deadlineAtMs: endMs })
}

/**
 * True if only crash loops keep a stop-first rollout busy: no slot is done, down or being replaced (`doubled`), and every failed
 * slot has failed twice. Each restart begins a new monitor period (trial), but that is no progress, and the deadline must run.
 */
function isOnlyLooping({ policy }: RolloutContext, { done, down, doubled, failed, failedAgain }: SlotSummary): boolean {
  const allFailTwice = done === 0 && failed.size > 0 && failedAgain.size === failed.size
  // Any other task on trial is done before the deadline.
  const areTrialsShort = Math.max(policy.monitorMs, policy.delayMs) < policy.progressDeadlineMs
  return policy.order === 'stop-first' && allFailTwice && down + doubled === 0 && areTrialsShort
}

/** Stores the rollout's new status, unless it is unchanged. */
function recordStep({ service }: RolloutContext, rollout: Rollout, step: RolloutStep): RolloutDecision {
  const keys = ['phase', 'done', 'total', 'reason', 'deadlineAtMs', 'stuckSinceMs', 'awaitsMember'] as const
  const isKnown = step.failed.length === 0 && keys.every((key) => step[key] === rollout[key])
  return { ops: isKnown ? [] : [{ op: 'rollout.step', id: service.id, step }], wakeAtMs: step.deadlineAtMs, isHalted: false }
}

/** Rolls back where the policy asks for it and a good version can be restored. Otherwise pauses. */
function halt(context: RolloutContext, step: RolloutStep, { reason, task }: RolloutFailure): RolloutDecision {
  const { view, service, policy } = context
  // A rollback would kill the task, which may be in the middle of a migration.
  const isSlow =
    task?.observed === 'starting'
      ? hasReason(task, 'starting') && context.spec.task.health?.reportOnly
      : task && isLeftUnhealthy(view, task)
  const { onFailure, canary } = service.spec.update ?? {}
  if (policy.onFailure !== 'rollback' || (isSlow && onFailure === undefined && canary === undefined))
    return pause(context, step, { reason, task })
  const earlier = lastGood(service.kept) ?? lastUnobserved(service)
  if (earlier === undefined) return pause(context, step, { reason: `${reason}; no earlier version was good`, task })
  try {
    return halted(
      rollbackOp(view, service, { to: earlier.specVersion, failure: reason, ...(task && { failedTask: taskId(task) }) }),
    )
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    return pause(context, step, { reason: `${reason}; ${error.message}`, task })
  }
}

/**
 * The last version that may have stayed unproven only because its tasks could not be observed. It has not failed, and must pass
 * its monitor period when restored.
 */
function lastUnobserved({ kept = [], unobserved }: RolloutContext['service']): RetainedVersion | undefined {
  return kept.findLast(({ verdict, specVersion }) => verdict === 'unproven' && specVersion <= (unobserved?.specVersion ?? 0))
}

function pause({ service }: RolloutContext, step: RolloutStep, { reason, task }: RolloutFailure): RolloutDecision {
  const paused: RolloutStep = { ...step, phase: 'paused', reason, ...(task && { failedTask: taskId(task) }) }
  return halted({ op: 'rollout.step', id: service.id, step: paused })
}

function halted(op: Op): RolloutDecision {
  return { ops: [op], wakeAtMs: undefined, isHalted: true }
}

/** The policy tolerates the failures, but a service with two versions must not be called completed. */
function leftBehind({ view, service }: RolloutContext, slots: number): RolloutFailure {
  const [task] = [...view.taskCounts(service.id).failures].sort((a, b) => b.handle - a.handle)
  return {
    task,
    reason: `the new version failed twice in ${slots === 1 ? '1 slot' : `${slots} slots`}, where the old one still runs`,
  }
}

function blockerOf({ view, service, policy }: RolloutContext, { serving, open, failed, stopBlocker }: SlotSummary): string {
  if (open === 0 && failed.size > 0) return 'the version has run healthy in no slot'
  const report = placementBlocker(view, service)
  const reasons = report === undefined ? absentOwnerOf(view, service.id) : [summaryOf(report)]
  if (policy.minRunning > 0 && serving <= policy.minRunning)
    reasons.push(`availability.minRunning is ${policy.minRunning}, so none of the ${serving} running tasks may stop`)
  return reasons.join('; ') || stopBlocker || 'no node can take the remaining slots'
}

/** Names a slot that cannot start because the node with its data takes no task. */
function absentOwnerOf(view: RolloutContext['view'], service: string): string[] {
  for (const task of pendingTasks(view, service)) {
    const [owner] = volumeOwnersOfTask(view, task)
    if (owner !== undefined)
      return [`slot ${task.slot} has its ${describeData(owner.volume)} on ${owner.nodeName}, which cannot take the task`]
  }
  return []
}

function pendingTasks(view: RolloutContext['view'], service: string): readonly Task[] {
  return [...view.taskCounts(service).pending].flatMap(
    (slot) => [...view.tasksOfSlot(service, slot)].find(({ observed }) => observed === 'pending') ?? [],
  )
}
