/**
 * Ranks a service's tasks by how much it would lose if each one stopped, so that updates, drains and scale-downs stop the least
 * valuable first.
 */

import { rebootMs } from '../../../model/nodes/node.js'
import { isFailing, isUnready } from '../../../model/spec/health.js'
import type { ResolvedServiceSpec, Service } from '../../../model/spec/service.js'
import { modeOfService } from '../../../model/stacks/stack-mode.js'
import { openCanaryOf } from '../../../model/tasks/canary.js'
import { awaitsReport, type NodeReports } from '../../../model/tasks/reports.js'
import { hasEnded, restoresGood, trialFromMs } from '../../../model/tasks/rollout.js'
import { parseTaskId, type Task, taskId } from '../../../model/tasks/task.js'
import { cutOffNodesOf } from '../../../protocol/store/resources/routed/tunnels.js'
import { portWaitOf } from '../../../protocol/store/resources/service/port-wait.js'
import { transferHolding } from '../../../protocol/store/resources/transfer/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { isSameProgram, runsGoodProgram } from '../program.js'
import { policyOf, type RolloutPolicy } from '../rollout/policy.js'
import { isServing, nodeIsGone } from '../task-predicates.js'
import { brokenTunnel, type TaskUncertainty, uncertaintyOf } from './uncertainty.js'

/** From the least valuable task to the most valuable. */
export const taskTier = {
  /** It gets no traffic. */
  out: 0,
  /** It fails its health check, or its version has failed, was never proven or has accepted no connection. */
  doubtful: 1,
  /** It has the new version, and has not yet run for `monitorMs`. */
  onTrial: 2,
  /** It works, but its version is not promoted. */
  canary: 3,
  good: 4,
} as const

/** An instance is valid for one plan. */
export class TaskRanking {
  readonly view: StoreView
  readonly service: Service
  readonly spec: ResolvedServiceSpec
  readonly policy: RolloutPolicy
  readonly nowMs: number
  readonly reports: NodeReports
  readonly #isGood = new Map<number, boolean>()
  #cutOffNodes: ReadonlySet<string> | undefined
  readonly #byVersion = new Map<number, number | 'new'>()
  /** When the oldest running job of each task began, by task id. */
  #jobs: ReadonlyMap<string, number> | undefined

  constructor(view: StoreView, service: Service, nowMs: number, reports: NodeReports) {
    this.reports = reports
    this.view = view
    this.service = service
    this.spec = view.spec(service.id, service.specVersion) as ResolvedServiceSpec
    this.policy = policyOf(view, service, this.spec)
    this.nowMs = nowMs
  }

  /** The task's tier. A task that is being stopped for a volume transfer counts as `out`. */
  of(task: Task): number {
    const { view, service } = this
    if (!isServing(task) || isUnready(task) || nodeIsGone(view, task) || transferHolding(view, task)) return taskTier.out
    if (isFailing(task)) return taskTier.doubtful
    const ofVersion = this.#byVersion.get(task.specVersion) ?? this.#ofVersion(task.specVersion)
    this.#byVersion.set(task.specVersion, ofVersion)
    if (ofVersion !== 'new') return ofVersion
    if (!this.hasPassedMonitor(task)) return taskTier.onTrial
    return openCanaryOf(service) === undefined ? taskTier.good : taskTier.canary
  }

  /** True if a running task is healthy, and its node has observed it for `monitorMs`. */
  hasPassedMonitor(task: Task): boolean {
    const fromMs = trialFromMs(this.service, task.observedAtMs)
    const { monitorMs } = this.policy
    return !isFailing(task) && this.nowMs >= fromMs + monitorMs && !awaitsReport(this.reports, task, fromMs, monitorMs)
  }

  /** `unknown`: the task worked at its node's last report, but may be dead. @param least The lowest tier that counts. */
  works(task: Task, least: number = taskTier.onTrial): 'yes' | 'no' | 'unknown' {
    if (this.of(task) < least) return 'no'
    return this.uncertaintyOf(task) === undefined ? 'yes' : 'unknown'
  }

  /** Why the task's record may be out of date, whatever its state. */
  uncertaintyOf(task: Task): TaskUncertainty | undefined {
    const own = uncertaintyOf(this.view, this.reports, task)
    return own ?? (this.isCutOff && this.#cutOffNodes?.has(task.node ?? '') ? brokenTunnel : undefined)
  }

  /** True if one of the service's tasks is on a node with a broken WireGuard tunnel. */
  get isCutOff(): boolean {
    this.#cutOffNodes ??= cutOffNodesOf(this.view, this.service)
    return this.#cutOffNodes.size > 0
  }

  /** True if this version has the same task template as an earlier version that is recorded as having worked. */
  isGood(specVersion: number): boolean {
    const isGood = this.#isGood.get(specVersion) ?? runsGoodProgram(this.view, this.service, specVersion)
    this.#isGood.set(specVersion, isGood)
    return isGood
  }

  /**
   * A whole number. A task that is seen to work outranks an unknown one, unless it is a canary. Then the tier decides, and
   * among equals a known task is worth more, and then a queue's busy worker.
   */
  readonly worthOf = (task: Task): number => this.worthIf(task, { isKnown: this.uncertaintyOf(task) === undefined })

  worthIf(task: Task, { isKnown }: { readonly isKnown: boolean }): number {
    const own = this.of(task)
    const isPreferred = isKnown && own >= (openCanaryOf(this.service) === undefined ? taskTier.onTrial : taskTier.good)
    const work = this.hasLongJob(task) ? 2 : Number(this.#busySinceMs(task) !== undefined)
    // Each weight exceeds the largest sum of the terms after it, so the terms are compared in order.
    return 6 * (isPreferred ? own + taskTier.good : own) + 3 * Number(isKnown) + work
  }

  /**
   * True if the task is running a queue job that is long enough to protect it from a scale-down. A shorter job probably ends
   * within the grace period, and protecting it too would keep the workers of a steady stream of jobs forever. The last jobs of a
   * backlog begin as the load falls, so they must count well before `downAfterMs` is over.
   */
  hasLongJob(task: Task): boolean {
    const longMs = Math.min(this.spec.task.stopGraceMs, this.service.spec.autoscale?.downAfterMs ?? Number.POSITIVE_INFINITY) / 2
    return this.nowMs - (this.#busySinceMs(task) ?? Number.POSITIVE_INFINITY) >= longMs
  }

  /** True if the service's tasks on this node must be read one by one, because some have had unobserved time. */
  hasGapsOn(node: string): boolean {
    for (const task of this.reports.gapsOn(node).keys()) if (this.view.taskById(task)?.service === this.service.id) return true
    return false
  }

  /** True if the task's slot can be expected to run again soon, because the task's host reboots. */
  returnsAfterReboot(task: Task): boolean {
    return task.desired !== 'remove' && this.nowMs < this.rebootEndMs(task)
  }

  rebootEndMs({ node = '' }: Task): number {
    const { shutdownAtMs, availability } = this.view.node(node) ?? {}
    return availability === 'active' && shutdownAtMs !== undefined ? shutdownAtMs + rebootMs : Number.NEGATIVE_INFINITY
  }

  get busyCount(): number {
    this.#jobs ??= oldestJobsOf(this.view, this.service.id)
    return this.#jobs.size
  }

  #busySinceMs(task: Task): number | undefined {
    return this.busyCount === 0 ? undefined : this.#jobs?.get(taskId(task))
  }

  /** The tier of a version's healthy tasks, or `new` for the version being rolled out, whose tasks are rated one by one. */
  #ofVersion(specVersion: number): number | 'new' {
    const { view, service, spec } = this
    const { rollout } = service
    if (rollout === undefined || hasEnded(rollout) || this.isGood(specVersion)) return taskTier.good
    if (!isSameProgram(view, service, spec, specVersion)) return taskTier.doubtful
    // The version has not yet accepted a connection on its routed ports.
    if (portWaitOf(view, service) !== undefined) return taskTier.doubtful
    if (restoresGood(service)) return taskTier.good
    const hasFailed = rollout.phase === 'paused' && !rollout.isPausedByRequest
    return hasFailed ? taskTier.doubtful : 'new'
  }
}

/** When each task's oldest running queue job began. A queue worker holds its jobs under a lease, which names its task. */
function oldestJobsOf(view: StoreView, service: string): ReadonlyMap<string, number> {
  const oldest = new Map<string, number>()
  for (const lease of view.leases.ofService(service)) {
    const task = presentTaskOf(view, lease.task ?? '')
    for (const { atMs } of view.queues.heldBy(lease.id)) oldest.set(task, Math.min(atMs, oldest.get(task) ?? atMs))
  }
  return oldest
}

/** A container that Compose mode starts again keeps the id of its first task in SKEIN_TASK. */
function presentTaskOf(view: StoreView, named: string): string {
  const { service = '', slot = 0 } = parseTaskId(named) ?? {}
  if (modeOfService(view.service(service)?.spec ?? {}) !== 'compose' || view.taskById(named)?.observed === 'running') return named
  const running = [...view.tasksOfSlot(service, slot)].find(({ observed }) => observed === 'running')
  return running === undefined ? named : taskId(running)
}
