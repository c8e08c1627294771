/**
 * Classifies and counts a service's slots (replicas) in one planning pass. The rollout rules use the result to decide what to
 * replace next, and whether the rollout has failed. A successor is the task that replaces a slot's running task. A task is
 * unknown if its node cannot currently confirm whether it works.
 */

import { earlier } from '../../../base/clock.js'
import { waitsForData } from '../../../model/data/volume.js'
import { isFailing } from '../../../model/spec/health.js'
import { awaitsReport, gapOf, periodEndMs } from '../../../model/tasks/reports.js'
import { isProven, isUnderWay, type Rollout, trialFromMs } from '../../../model/tasks/rollout.js'
import { isTerminal, type Task } from '../../../model/tasks/task.js'
import { lastReconnectMs } from '../../../protocol/store/resources/routed/tunnels.js'
import { sharesOf } from '../../../protocol/store/resources/task/task-counts.js'
import { transferHolding } from '../../../protocol/store/resources/transfer/queries.js'
import { lacksNode, lastPlaced, lostCapacityEarlier, nodeIsLost } from '../../../scheduler/index.js'
import { drainsOutsideSlot } from '../draining.js'
import { startsAtMs, stoppedByMs } from '../restart.js'
import type { Slot } from '../slots.js'
import type { StopDecision } from '../stops/evaluate-stops.js'
import type { MemberWait } from '../stops/members.js'
import { waitText } from '../stops/uncertainty.js'
import { endedByItself, isMeantToRun, isServing, mayFailForever, mustLeave } from '../task-predicates.js'
import type { SlotState } from '../update.js'
import { hasRunPeriodically } from './completed-runs.js'
import { isHeld, type RolloutContext } from './context.js'
import { crashIn, deadlineOf, isRepeating, missedDeadline, nameOf, type RolloutFailure } from './failure.js'
import { attemptEndMs, versionFor } from './next-version.js'
import { type PolicyCounts, placementMs, settleMs } from './policy.js'
import type { RestingSlots } from './resting.js'
import { placedAfterReturnMs } from './trial-slots.js'

/** A rollout names the node whose report it has awaited for this long. */
const reportMs = 3_000

/** A slot with a running task, and that task. */
export interface ServingSlot {
  readonly slotState: SlotState
  readonly task: Task
}

export interface SlotReplacement extends ServingSlot {
  readonly successor: Task
  /** The successor has found no capacity beside the task. */
  readonly isUnplaced: boolean
}

export class SlotSummary implements PolicyCounts {
  total = 0
  serving = 0
  /** Slots that should run and do not, apart from those that have failed or never found a node. */
  down = 0
  /** Serving slots with a second task that is starting or stopping. */
  doubled = 0
  /** Slots whose new task has not run long enough for the next slot's update to begin. */
  settling = 0
  /** Slots that have run the current version for the monitor period (`monitorMs`), or have completed. */
  done = 0
  /** Slots that the rollout has yet to finish. */
  open = 0
  /** True if something is in progress that ends by itself or has a deadline. */
  isMoving = false
  wakeAtMs: number | undefined
  deadlineAtMs: number | undefined
  /** By this time, the tasks that drain outside their slots have released the capacity that a successor could use. */
  drainedAtMs = Number.NEGATIVE_INFINITY
  /** Running tasks without a successor, of an earlier version. */
  outdated: ServingSlot[] = []
  /** Running tasks without a successor, which must leave their node. */
  readonly leaving: ServingSlot[] = []
  /** Outdated tasks that do not run, so that replacing them interrupts nothing. */
  readonly idle: Task[] = []
  readonly replacements: SlotReplacement[] = []
  /** Successors that have missed their deadline. */
  readonly overdue: Task[] = []
  /** The first new task that may not start because of its data. It has no deadline. */
  waitingForData: Task | undefined
  /** The first new task that has been ready and is not now. Its node never ends it, so it does not count as moving. */
  unready: Task | undefined
  /** The name of the first node whose report on a monitor period is overdue. */
  unresponsive: string | undefined
  /** A message that names the unknown task for which the rollout is waiting. */
  unobserved: string | undefined
  /** Set if a task may not stop until another member of the service's group works. */
  memberWait: MemberWait | undefined
  /** Why a task may not make way for its successor. */
  stopBlocker: string | undefined
  /** Failures that the rollout's record does not have yet, by slot. */
  readonly failures = new Map<number, RolloutFailure>()
  /** The slots in which the new version has failed, including those in `failures`. */
  readonly failed: Set<number>
  /** The slots in which it has failed more than once. */
  readonly failedAgain: Set<number>

  readonly #context: RolloutContext
  /** Undefined unless the rollout is under way. */
  readonly #rollout: Rollout | undefined
  /**
   * When the service's network last recovered. Time without a network does not count for a new version, so its monitor periods
   * start again then.
   */
  readonly #reconnectedAtMs: number
  /** A task of the first slot that is down while its host reboots. */
  #rebooting: Task | undefined

  /**
   * Starts from the counts of the resting slots, which run steadily and are not added one by one. `recent` counts their tasks by
   * start time. `witnesses` are the nodes that have yet to report on those tasks, and `slowest` has the oldest report.
   */
  constructor(context: RolloutContext, { count, newCount, outdatedCount, recent, witnesses, slowest }: RestingSlots) {
    const { rollout } = context.service
    this.#context = context
    this.#rollout = isUnderWay(rollout) ? rollout : undefined
    this.#reconnectedAtMs = isProven(context.service) ? Number.NEGATIVE_INFINITY : lastReconnectMs(context.view, context.service)
    this.failed = new Set(this.#rollout?.failed)
    this.failedAgain = new Set(this.#rollout?.failedAgain)
    this.total = count + newCount
    this.serving = count
    this.open = outdatedCount
    let older = count - outdatedCount
    for (const [sinceMs, slots] of recent) {
      older -= slots
      if (slots > 0) this.#addRunning({ node: slowest, observedAtMs: sinceMs }, slots)
    }
    if (older > 0) this.#addRunning({ node: slowest, observedAtMs: Number.NEGATIVE_INFINITY }, older)
    // The next and the last monitor period to end. The plans that follow request the reports for those in between.
    const starts = [...recent.keys()].sort((a, b) => a - b)
    for (const sinceMs of [starts[0] ?? 0, starts.at(-1) ?? 0])
      for (const node of witnesses)
        awaitsReport(context.reports, { node }, trialFromMs(context.service, sinceMs), context.policy.monitorMs)
  }

  add(slotState: SlotState): void {
    const { slot, occupancy, successor } = slotState
    this.total++
    this.recordCrash(slot)
    this.#recordDraining(slot)
    const task = occupancy.state === 'filled' ? occupancy.task : undefined
    if (task !== undefined && this.#rollout !== undefined) this.#recordStopping(slot, task)
    if (occupancy.state === 'ended') this.done += occupancy.decision.kind === 'finished' ? 1 : 0
    else if (task === undefined || !isServing(task)) this.#addDown(slotState, task)
    else if (successor === undefined) this.#addServing({ slotState, task })
    else this.#addReplacement({ slotState, task }, successor)
  }

  recordCrash(slot: Slot): void {
    const crash = this.#rollout && crashIn(this.#context, this.#rollout, slot)
    if (crash !== undefined) this.#fail(slot.number, crash)
  }

  /** True if the time lies ahead. The planner is then woken at that time. */
  waitsUntil(atMs: number): boolean {
    if (atMs <= this.#context.nowMs) return false
    this.wakeAtMs = earlier(this.wakeAtMs, atMs)
    this.isMoving = true
    return true
  }

  /** True until the task's node has observed a whole period, and has reported on it. A node that never does is marked down. */
  monitors(task: Task | Pick<Task, 'node'>, fromMs: number, periodMs: number): boolean {
    const { view, reports } = this.#context
    const isUnreported = awaitsReport(reports, task, fromMs, periodMs)
    const endMs = periodEndMs(isUnreported ? gapOf(reports, task) : undefined, fromMs, periodMs)
    if (endMs === Number.POSITIVE_INFINITY) return 'handle' in task && this.#awaitsUnknown(task)
    if (this.waitsUntil(endMs)) return true
    if (isUnreported && !this.waitsUntil(endMs + reportMs)) this.unresponsive ??= view.node(task.node ?? '')?.name
    this.isMoving ||= isUnreported
    return isUnreported
  }

  /** Records a task that holds the rollout up, if its state is unknown. That wait is not the version's fault, so it has no deadline. */
  recordUnknown(task: Task): boolean {
    const uncertainty = this.#context.ranking.uncertaintyOf(task)
    if (uncertainty !== undefined) this.unobserved ??= waitText(this.#context.view, task, uncertainty)
    return uncertainty !== undefined
  }

  /** Records that a task may not make way for its successor. It may once an unknown task reports, or a rebooting host is back. */
  recordSpared({ reason, awaited, member }: StopDecision): void {
    this.recordMemberWait(member)
    this.stopBlocker = reason
    if (reason === undefined || (awaited !== undefined && this.recordUnknown(awaited)) || this.#rebooting === undefined) return
    this.wakeAtMs = earlier(this.wakeAtMs, this.#context.ranking.rebootEndMs(this.#rebooting))
    this.unobserved ??= `waits for ${nameOf(this.#context, this.#rebooting)}, whose host is rebooting`
  }

  recordMemberWait(wait: MemberWait | undefined): void {
    this.memberWait ??= wait
    this.wakeAtMs = earlier(this.wakeAtMs, wait?.untilMs)
  }

  #awaitsUnknown(task: Task): boolean {
    const isUnknown = this.recordUnknown(task)
    this.isMoving ||= isUnknown
    return isUnknown
  }

  /** Reports an unknown predecessor that must stop before the slot's task can start. */
  #recordStopping({ tasks }: Slot, task: Task): void {
    const { view, nowMs } = this.#context
    // There is no time limit on waiting for the predecessor to free its capacity, or to stop by self-fencing.
    const isHeldBack = view.taskCounts(task.service).pendingCount > 0 || task.desired === 'ready'
    for (const other of tasks.filter((each) => !isMeantToRun(each) && !isTerminal(each.observed)))
      if (isHeldBack || nowMs < startsAtMs(view, [other], undefined, task.createdAtMs)) this.recordUnknown(other)
  }

  #recordDraining({ tasks }: Slot): void {
    const { view } = this.#context
    for (const task of tasks)
      if (drainsOutsideSlot(view, task) && !mustLeave(view, task))
        this.drainedAtMs = Math.max(this.drainedAtMs, stoppedByMs(view, task, task.stopAtMs ?? tasks.at(-1)?.createdAtMs ?? 0))
  }

  #addServing(serving: ServingSlot): void {
    // `port` is set until the new version has accepted a connection on its routed ports.
    const { view, freshness, port } = this.#context
    const { slotState, task } = serving
    const isCurrent = freshness.isCurrent(task)
    // A task from before the rollout has been ready, and no step of the rollout depends on it, unless it has to be probed.
    const isExcused = port === undefined && mayFailForever(view, task) && task.specVersion < (this.#rollout?.specVersion ?? 0)
    if (isCurrent && isFailing(task) && !isExcused && !mustLeave(view, task)) {
      // The task either recovers or is ended by its node. Until then the slot has proved nothing.
      this.#addDown(slotState, task)
      return
    }
    this.serving++
    if (this.#waitsForStop(slotState, task)) {
      this.doubled++
      this.open++
      return
    }
    if (mustLeave(view, task)) this.leaving.push(serving)
    else if (!isCurrent) this.outdated.push(serving)
    if (isCurrent) this.#addRunning(task, 1)
    else this.open++
  }

  /** Counts slots that run the current version: as `open` during their monitor period, and then as `done`. */
  #addRunning(task: Pick<Task, 'node' | 'observedAtMs'>, slots: number): void {
    const { service, policy, port } = this.#context
    const fromMs = Math.max(trialFromMs(service, task.observedAtMs), this.#reconnectedAtMs)
    const awaitsPort = port !== undefined
    // The leader's probes end that wait.
    this.isMoving ||= awaitsPort
    const isMonitored = awaitsPort || this.monitors(task, fromMs, policy.monitorMs)
    if (awaitsPort || this.waitsUntil(fromMs + settleMs(policy)) || (isMonitored && policy.parallelism === undefined))
      this.settling += slots
    if (isMonitored) this.open += slots
    else this.done += slots
  }

  #addReplacement(serving: ServingSlot, successor: Task): void {
    const isUnplaced = this.isUnplaced(successor)
    const isStranded = isUnplaced && mustLeave(this.#context.view, serving.task)
    this.serving++
    if (isServing(successor) && mayFailForever(this.#context.view, successor)) this.unready ??= successor
    else if (isFailing(successor) || (isServing(successor) && this.#context.port !== undefined)) this.isMoving = true
    // A task that cannot leave its node must not hold up the tasks that can.
    if (!isStranded) this.doubled++
    if (this.#context.freshness.isCurrent(serving.task)) this.#addRunning(serving.task, 1)
    else this.open++
    if (this.isOverdue(successor)) this.overdue.push(successor)
    else this.replacements.push({ ...serving, successor, isUnplaced })
  }

  /** Counts a slot without a working task. A slot that returns early does not count as `down`, and so does not slow the rollout. */
  #addDown(slotState: SlotState, task: Task | undefined): void {
    const { freshness, ranking } = this.#context
    const { slot } = slotState
    this.#rebooting ??= slot.tasks.find((each) => ranking.returnsAfterReboot(each))
    if (task !== undefined && !freshness.isCurrent(task)) {
      if (versionFor(this.#context, slot) !== task.specVersion) this.idle.push(task)
      else if (this.#rollout !== undefined && !isHeld(this.#context)) {
        this.waitsUntil(attemptEndMs(this.#context, task))
        this.recordUnknown(task)
        // The slot keeps its version until another has tried the new one, so it must not use up the budget for that trial.
        if (this.#findsNoNode(slotState, task) && this.#wasUnplacedAnyway(slotState)) {
          this.open++
          return
        }
      }
    } else if (this.failed.has(slot.number) || this.#hasRepeated(slotState)) return
    else if (task === undefined) this.isMoving = true
    else if (this.isOverdue(task)) return
    else if (isServing(task) && mayFailForever(this.#context.view, task)) this.unready ??= task
    else if (!this.#findsNoNode(slotState, task)) this.isMoving = true
    else if (this.#wasUnplacedAnyway(slotState)) return
    // The scheduler needs a moment to use the port or capacity that the predecessor has released.
    else this.waitsUntil((slot.tasks.findLast(({ observed }) => isTerminal(observed))?.observedAtMs ?? -Infinity) + placementMs)
    this.down++
    this.open++
  }

  /** A task that repeats may never run for `monitorMs`. Its slot is done after one complete run. */
  #hasRepeated({ slot }: SlotState): boolean {
    const rollout = this.#rollout
    const { view, service, spec } = this.#context
    const hasRun =
      rollout === undefined
        ? hasRunPeriodically(view, service, spec, slot.tasks)
        : isRepeating(this.#context, rollout, slot) &&
          slot.tasks.some((task) => task.specVersion >= rollout.specVersion && task.observed === 'complete')
    if (hasRun) this.done++
    return hasRun
  }

  /** True if the task is pending, and neither a stop nor a transfer that is under way can change that. */
  #findsNoNode(slotState: SlotState, task: Task): boolean {
    if (!this.isUnplaced(task) || this.#waitsForStop(slotState, task) || this.waitsUntil(this.drainedAtMs)) return false
    return transferHolding(this.#context.view, task) === undefined
  }

  /** True if the slot lacks a node for another reason than this rollout. Such a slot holds nothing up. */
  #wasUnplacedAnyway({ slot }: SlotState): boolean {
    const { view } = this.#context
    if (this.#rollout === undefined) return true
    if (this.#context.trial?.awaited?.has(slot.number)) return false
    if (this.waitsUntil(placedAfterReturnMs(view, slot.tasks))) return false
    if (lacksNode(view, slot.tasks) || lostCapacityEarlier(view, slot.tasks)) return true
    // Another slot's successor may have taken the capacity of an ended task, and then lost the node that it would have freed.
    const last = lastPlaced(slot.tasks)
    const { specVersion } = this.#rollout
    if (last === undefined || last.specVersion >= specVersion) return false
    const shares = [...sharesOf(view.taskCounts(last.service))]
    const isTaken = endedByItself(last) || shares.some((share) => share.node === last.node && share.specVersion >= specVersion)
    return isTaken && shares.some((share) => nodeIsLost(view, share))
  }

  isUnplaced(task: Task): boolean {
    return task.node === undefined && !this.waitsUntil(task.createdAtMs + placementMs)
  }

  /** True while another task of the slot has yet to end, or to free the slot. */
  #waitsForStop({ slot }: SlotState, task: Task): boolean {
    const { view, nowMs } = this.#context
    const others = slot.tasks.filter((other) => other !== task)
    return this.waitsUntil(startsAtMs(view, others, undefined, others.some(isMeantToRun) ? nowMs : task.createdAtMs))
  }

  /** Records the failure of a task that has missed its deadline, or else the deadline. */
  isOverdue(task: Task): boolean {
    // The move of an old task says nothing about the canary.
    if (task.specVersion < (this.#context.canary?.fromVersion ?? 0)) return false
    if (task.observed === 'preparing' && waitsForData(task)) {
      this.waitingForData ??= task
      this.isMoving = true
    }
    if ((task.observed !== 'running' || isFailing(task)) && this.#awaitsUnknown(task)) return false
    const deadlineAtMs = this.#rollout && deadlineOf(this.#context, this.#rollout, task)
    if (deadlineAtMs === undefined) return false
    if (this.waitsUntil(deadlineAtMs)) {
      this.deadlineAtMs = earlier(this.deadlineAtMs, deadlineAtMs)
      return false
    }
    this.#fail(task.slot, missedDeadline(this.#context, task))
    return true
  }

  #fail(slot: number, failure: RolloutFailure): void {
    if (this.failedAgain.has(slot) || this.failures.has(slot)) return
    this.failures.set(slot, failure)
    if (this.failed.has(slot)) this.failedAgain.add(slot)
    else this.failed.add(slot)
  }
}
