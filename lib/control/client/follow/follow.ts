/**
 * Waits, on the client, until goals are reached, and reports their progress. This is the last step of a deploy. A goal is that a
 * service has converged, stopped or been removed, or that a node is drained.
 *
 * Each goal is polled, and one shared watch triggers an early poll when something changes. A service has converged only once its
 * new tasks have kept running for a trial period (`monitorMs`).
 */

import { nanoid } from 'nanoid'
import type { Clock } from '../../../base/clock.js'
import { abortedError, SkeinError } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import { waitsForData } from '../../../model/data/volume.js'
import { isFailing } from '../../../model/spec/health.js'
import { instantReports, type NodeReports } from '../../../model/tasks/reports.js'
import { isUnderWay } from '../../../model/tasks/rollout.js'
import { hasReason } from '../../../model/tasks/task-status.js'
import { allNamespaces, qualifiedName } from '../../../model/tenants/namespace.js'
import type { CallHead } from '../../../protocol/contract/call.js'
import { deadlineMsMax } from '../../../protocol/contract/call.js'
import type { ControlCaller } from '../../../protocol/contract/control.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Task } from '../../../protocol/contract/tasks.js'
import type { Change, Followed, FollowOptions, Goal, Progress } from '../../../protocol/contract/watch.js'
import { readTasks, readTasksOfRemoved, type TaskListing } from '../read-tasks.js'
import { awaitsPromotion } from './canary-wait.js'
import {
  awaitsReports,
  lastFailure,
  notConvergedText,
  type ProgressCheck,
  progressOfShutdown,
  repeatedExit,
  stillRunningText,
  trialLeftMs,
  trialMs,
  unobservedReason,
} from './progress.js'
import { isAtWork } from './progress-modes.js'
import { lastLines, lastOutput } from './rollout-end.js'
import { evaluateService, type ServiceObservation } from './service-observation.js'
import { hasStartAdvice, startFailureOf } from './start-failure.js'
import { evaluateStopGoal } from './stop-wait.js'

/** A goal fails after this long without progress, unless the caller set a timeout. */
const progressTimeoutMs = 60_000
/** Goals are also polled at this interval, because the watch may lag or be refused. */
const pollIntervalMs = 1_000
/**
 * The polling interval while waiting for nodes to confirm that their tasks survived the trial period. The watch does not announce
 * those reports.
 */
const reportPollMs = 100
/** A healthy node's reports lag by up to two heartbeats. That must not make a short timeout expire. */
const reportLagMs = 2_000
/** The pause after a poll, as a multiple of its duration. Following 100,000 tasks must not keep a manager busy. */
const restFactor = 4
/** During a long pause, the service's counts are polled at this interval. They cost far less than its tasks. */
const countsPollMs = 500
/** From this many slots (replicas) on, a rollout's task list is cached for `restPerSlotMs` per slot. */
const manySlots = 50
const restPerSlotMs = 2
/** The most goals that are polled concurrently. */
const concurrentPollsMax = 8

/** The result of polling a goal once. */
interface PollResult {
  readonly checked: ProgressCheck
  /** The response came from a manager without quorum and may be out of date. */
  readonly isStale: boolean
  /** The leader's wall clock, if it is known. */
  readonly leaderMs: number | undefined
  /** The trial period of the service's tasks. */
  readonly monitorMs?: number
  readonly reports?: NodeReports
  /** Set if the goal cannot be reached, for example because the service used up its restart attempts. */
  readonly failure: SkeinError | undefined
  /** Builds the timeout error, which explains why the goal is not reached. */
  describe(timeoutMs: number): SkeinError | Promise<SkeinError>
}

/**
 * Yields the progress of each goal. Every goal ends with `reached` or `failed`.
 * @throws {SkeinError} ERR_SKEIN_ABORTED
 */
export async function* followGoals(
  caller: ControlCaller,
  clock: Clock,
  goals: readonly Goal[],
  { signal, deadlineMs: timeoutMs, monitorMs }: FollowOptions = {},
): AsyncGenerator<Followed> {
  if (goals.length === 0) return
  // One signal for the watch and for every call under it.
  const stop = new AbortController()
  const limits = { timeoutMs, monitorMs }
  let open = goals.map((goal) => new GoalTracker(caller, clock, goal, limits, stop.signal))
  const head = goals.some(({ type }) => type === 'drained') ? { namespace: allNamespaces } : {}
  const feed = new ChangeFeed(caller.stream('watch', { kinds: ['task', 'service', 'node'] }, stop.signal, head), (change) => {
    for (const tracker of open) tracker.onChange(change)
  })
  const onAbort = (): void => {
    stop.abort(signal?.reason)
    feed.wake()
  }
  signal?.addEventListener('abort', onAbort, { once: true })
  if (signal?.aborted) onAbort()
  try {
    while (open.length > 0) {
      const due = open.filter((tracker) => tracker.dueInMs <= 0).slice(0, concurrentPollsMax)
      const found = await Promise.all(due.map((tracker) => tracker.poll()))
      if (signal?.aborted) throw aborted(signal)
      for (const each of found) if (each !== undefined) yield each
      open = open.filter((tracker) => !tracker.isOver)
      const waitMs = Math.min(...open.map((tracker) => tracker.dueInMs))
      if (open.length > 0 && waitMs > 0) await feed.orAfter(clock, waitMs)
      if (signal?.aborted) throw aborted(signal)
    }
  } finally {
    signal?.removeEventListener('abort', onAbort)
    stop.abort()
    feed.end()
  }
}

function aborted({ reason }: AbortSignal): SkeinError<'ERR_SKEIN_ABORTED'> {
  return abortedError('follow', 'waiting was aborted by its caller', reason)
}

/** Tracks the progress of one goal. */
class GoalTracker {
  readonly #caller: ControlCaller
  readonly #clock: Clock
  readonly #goal: Goal
  readonly #timeoutMs: number | undefined
  readonly #monitorMs: number | undefined
  readonly #signal: AbortSignal
  readonly #beganMs: number
  /** When the goal last made progress. */
  #advancedMs: number
  #bestRunning = 0
  /** The latest progress messages of image pulls. A change counts as progress. */
  #pulls = ''
  /**
   * When a rollout was last seen in progress. The default timeout counts from then, because the leader itself ends every rollout.
   */
  #rollingAtMs = Number.NEGATIVE_INFINITY
  #hasSeenRollout = false
  /** Old tasks may drain for this long after their rollout has ended. */
  #drainMs = 0
  /**
   * The service's full `update.monitorMs`, if the goal waits for it. It may exceed `progressTimeoutMs`, so it extends the
   * timeout.
   */
  #fullMonitorMs: number | undefined
  /** The cached list of the service's tasks, and when it expires. */
  #cachedTasks: { readonly tasks: TaskListing; readonly specVersion: number; readonly untilMs: number } | undefined
  /** Since when the observed state has matched the goal. */
  #stableSinceMs: number | undefined
  #pollAtMs: number
  /** No poll starts before this time, even if a change arrives. */
  #restUntilMs: number
  /** True if the service's counts fell short of the goal at the last poll. */
  #awaitsCounts = false
  /** Until this time the tasks are read only if the counts have met the goal. */
  #countsOnlyUntilMs = Number.NEGATIVE_INFINITY
  /** Limits the pause while only the monitor period is left to wait for. */
  #restMaxMs = Number.POSITIVE_INFINITY
  #lastProgress = ''
  #crash: { readonly task: string; readonly lines: readonly string[] } | undefined
  #last: Progress | undefined
  /** The id of the goal's service or node, once resolved. Used to filter changes. */
  #id: string | undefined
  isOver = false

  constructor(
    caller: ControlCaller,
    clock: Clock,
    goal: Goal,
    { timeoutMs, monitorMs }: { readonly timeoutMs: number | undefined; readonly monitorMs: number | undefined },
    signal: AbortSignal,
  ) {
    this.#caller = caller
    this.#clock = clock
    this.#goal = goal
    this.#timeoutMs = timeoutMs
    this.#monitorMs = monitorMs
    this.#signal = signal
    this.#beganMs = this.#advancedMs = this.#pollAtMs = this.#restUntilMs = clock.now()
  }

  get dueInMs(): number {
    return Math.max(this.#pollAtMs, this.#restUntilMs) - this.#clock.now()
  }

  onChange(change: Change): void {
    // `mark` is the watch's keep-alive. `resync` means that changes were missed.
    if (change.type === 'mark') return
    if (change.type === 'resync' || change.kind === 'node' || this.#id === undefined) this.#pollAtMs = this.#clock.now()
    else if (this.#isOurs(change.type === 'set' ? change.object : change.was)) this.#pollAtMs = this.#clock.now()
  }

  /** True if the changed object is the goal's service or node, or one of its tasks. */
  #isOurs(object: { readonly id: string } & Partial<Pick<Task, 'service' | 'node'>>): boolean {
    return object.id === this.#id || object.service === this.#id || object.node === this.#id
  }

  /** Polls the goal. Returns undefined if nothing changed. Never rejects: an error fails the goal. */
  async poll(): Promise<Followed | undefined> {
    if (this.#clock.now() < this.#countsOnlyUntilMs && (await this.#countsFallShort())) {
      this.#pollCountsUntil(this.#countsOnlyUntilMs)
      return undefined
    }
    this.#countsOnlyUntilMs = Number.NEGATIVE_INFINITY
    this.#restMaxMs = Number.POSITIVE_INFINITY
    const beginMs = this.#clock.now()
    // A change that arrives during the poll makes the next poll due at once.
    this.#pollAtMs = beginMs + pollIntervalMs
    try {
      return await this.#evaluate(await this.#read())
    } catch (error) {
      return this.#fail(error as Error)
    } finally {
      const tookMs = this.#clock.now() - beginMs
      // Cap the pause by the number of slots. A poll of few tasks is slow only if it had to wait, for example for an election,
      // which is no reason to back off.
      const slots = Math.max(this.#last?.desired ?? 0, this.#last?.slots.length ?? 0, this.#last?.ending?.length ?? 0)
      const restMs = Math.min(restFactor * tookMs, Math.max(pollIntervalMs, slots * restPerSlotMs), this.#restMaxMs)
      // Leave time for a final poll before the deadline.
      this.#restUntilMs = Math.min(beginMs + tookMs + restMs, this.#endMs - 2 * tookMs)
      if (restMs > pollIntervalMs && this.#awaitsCounts) this.#pollCountsUntil(this.#restUntilMs)
    }
  }

  #pollCountsUntil(untilMs: number): void {
    this.#countsOnlyUntilMs = untilMs
    this.#restUntilMs = Math.min(untilMs, this.#clock.now() + countsPollMs)
  }

  async #countsFallShort(): Promise<boolean> {
    try {
      return fallsShort(await this.#caller.call('services.get', { ref: this.#id ?? '' }, this.#head()), this.#goal)
    } catch {
      return false // the full poll reports an error that persists
    }
  }

  async #evaluate(polled: PollResult): Promise<Followed | undefined> {
    const { checked, isStale, leaderMs, failure } = polled
    const { progress } = checked
    if (failure !== undefined) return this.#fail(failure, progress)
    const nowMs = this.#clock.now()
    // Three things count as progress: more running tasks than ever before, tasks that are still stopping, and an advancing pull.
    if (progress.running > this.#bestRunning || progress.ending !== undefined) this.#advancedMs = nowMs
    const pulls = progress.slots.flatMap((slot) => (hasReason(slot, 'pulling-image') ? [slot.why] : [])).join()
    if (pulls !== this.#pulls && pulls !== '') this.#advancedMs = nowMs
    this.#pulls = pulls
    this.#bestRunning = Math.max(this.#bestRunning, progress.running)
    this.#stableSinceMs = checked.isReached && !isStale ? (this.#stableSinceMs ?? nowMs) : undefined
    if (this.#stableSinceMs !== undefined) {
      const leftMs = trialLeftMs(checked, nowMs - this.#stableSinceMs, leaderMs, polled.monitorMs ?? 0)
      const excusedMs = this.#endMs - nowMs < pollIntervalMs ? reportLagMs : 0
      // The goal is reached once the trial period has elapsed, and the nodes have confirmed that the tasks ran throughout.
      if (leftMs <= 0 && !awaitsReports(checked, polled.reports ?? instantReports, polled.monitorMs ?? 0, excusedMs)) {
        this.isOver = true
        return { goal: this.#goal, state: 'reached', progress: { ...progress, phase: 'converged' } }
      }
      this.#pollAtMs = Math.min(this.#pollAtMs, nowMs + (leftMs > 0 ? leftMs : Math.max(reportPollMs, -leftMs / 4)))
      this.#restMaxMs = Math.max(pollIntervalMs, Math.abs(leftMs))
    }
    const leftMs = this.#endMs - nowMs
    if (leftMs <= 0) return this.#fail(await polled.describe(nowMs - this.#beganMs), progress)
    this.#pollAtMs = Math.min(this.#pollAtMs, nowMs + leftMs)
    const serialized = JSON.stringify(progress)
    if (serialized === this.#lastProgress) return undefined
    this.#lastProgress = serialized
    this.#last = progress
    return { goal: this.#goal, state: 'under way', progress }
  }

  #fail(error: Error, progress = this.#last): Followed {
    this.isOver = true
    return { goal: this.#goal, state: 'failed', error, progress }
  }

  get #endMs(): number {
    if (this.#timeoutMs !== undefined) return this.#beganMs + this.#timeoutMs
    const endMs = Math.min(
      Math.max(this.#beganMs, this.#rollingAtMs) + deadlineMsMax + this.#drainMs,
      this.#advancedMs + progressTimeoutMs,
    )
    return endMs + (this.#fullMonitorMs ?? 0)
  }

  readonly #head = (): CallHead => ({
    requestId: nanoid(),
    deadlineMs: Math.min(Math.max(1, this.#endMs - this.#clock.now()), deadlineMsMax),
    signal: this.#signal,
  })

  async #read(): Promise<PollResult> {
    switch (this.#goal.type) {
      case 'converged':
        return await this.#readService(this.#goal)
      case 'removed':
        return await this.#readRemoved(this.#goal.service)
      case 'stopped':
        return await this.#readStopped(this.#goal.service)
      case 'drained':
        return await this.#readNode(this.#goal.node)
    }
  }

  async #readService(goal: ServiceObservation['goal']): Promise<PollResult> {
    const service = await this.#caller.call('services.get', { ref: this.#id ?? goal.service }, this.#head())
    this.#id = service.id
    this.#awaitsCounts = fallsShort(service, goal)
    this.#drainMs = service.spec.drainMs ?? 0
    const { items, stale, atMs, reports } = await this.#tasksOf(service)
    const policyMs = service.spec.update?.monitorMs
    const shortMs = (this.#timeoutMs ?? progressTimeoutMs) / 3
    // Cut the default trial period to a third of a short timeout, unless the goal insists on the whole period (`awaitsProof`).
    const isShort = policyMs === undefined && shortMs < trialMs && !goal.awaitsProof
    const ownMs = this.#monitorMs ?? (isShort ? shortMs : undefined)
    this.#hasSeenRollout ||= isUnderWay(service.rollout)
    // A longer `update.monitorMs` applies to rollouts only, not to creating or scaling, unless the goal asks for it.
    this.#fullMonitorMs = goal.awaitsProof && service.rollout === undefined ? policyMs : undefined
    // It is better to let the leader finish the rollout, so a short timeout shortens the final trial period only just before the
    // deadline.
    const monitorMs = this.#endMs - this.#clock.now() < 1.5 * pollIntervalMs ? ownMs : this.#monitorMs
    const reading = { goal, service, tasks: items, hasSeenRollout: this.#hasSeenRollout, monitorMs }
    const { checked, failure } = await evaluateService(this.#caller, reading)
    // The leader ends every rollout, except one that waits for an operator to promote its canary or settle a task's data.
    const isHeld = awaitsPromotion(service) || items.some((task) => task.observed === 'preparing' && waitsForData(task))
    if (isUnderWay(service.rollout) && !isHeld && service.networkProblem === undefined && !stale)
      this.#advancedMs = this.#rollingAtMs = this.#clock.now()
    // A running job, a wait for a dependency and a slow first start also postpone the default timeout.
    if (isAtWork(service, items) && !stale) this.#advancedMs = this.#rollingAtMs = this.#clock.now()
    const periodMs = ownMs ?? this.#fullMonitorMs ?? Math.min(policyMs ?? trialMs, trialMs)
    // Keep the rollout's reason if there is one.
    const reason = checked.progress.reason === undefined ? unobservedReason(checked, reports, periodMs) : undefined
    const startFailure = startFailureOf(service, items, atMs, this.#clock.now() - this.#beganMs)
    // The error of a failed wait or rollout has these lines already.
    const keepsWaiting = startFailure !== undefined && failure === undefined && !isUnderWay(service.rollout)
    const crashOutput = keepsWaiting ? await this.#crashOutput(lastFailure(service, items)) : []
    const progress = {
      ...checked.progress,
      ...(reason && { reason }),
      ...(startFailure && { startFailure }),
      ...(keepsWaiting && hasStartAdvice(service, items) && { hasAdvice: true as const }),
      ...(crashOutput.length > 0 && { crashOutput }),
    }
    const explained = reason === undefined ? service : { why: reason, ...service }
    return {
      checked: { ...checked, progress },
      isStale: stale,
      leaderMs: atMs,
      reports,
      monitorMs: periodMs,
      failure,
      describe: async (afterMs) => {
        const explaining = lastFailure(service, items) ?? items.find(isUnproven) ?? repeatedExit(service, items)
        const message = notConvergedText(explained, items, progress, this.#timeoutMs ?? afterMs, stale)
        return notConverged(`${message}${await lastOutput(this.#caller, explaining)}`, service.name, progress)
      },
    }
  }

  /** Reads each crashed task's log once, until one has output. */
  async #crashOutput(task: Task | undefined): Promise<readonly string[]> {
    if (task?.observed === 'failed' && task.id !== this.#crash?.task && !this.#crash?.lines.length)
      this.#crash = { task: task.id, lines: await lastLines(this.#caller, task.id) }
    return this.#crash?.lines ?? []
  }

  /**
   * Lists the service's tasks. During a rollout, the service's rollout status decides the outcome and the tasks are only
   * displayed, so a long list is cached.
   */
  async #tasksOf({ id, rollout, desired, specVersion }: Service): Promise<TaskListing> {
    const [last, nowMs] = [this.#cachedTasks, this.#clock.now()]
    if (isUnderWay(rollout) && last?.specVersion === specVersion && nowMs < last.untilMs) return last.tasks
    const tasks = await readTasks(this.#caller, { service: id }, this.#head)
    this.#cachedTasks = { tasks, specVersion, untilMs: desired < manySlots ? nowMs : nowMs + desired * restPerSlotMs }
    return tasks
  }

  async #readRemoved(service: string): Promise<PollResult> {
    this.#id = service
    const { items, stale } = await readTasksOfRemoved(this.#caller, service, this.#head)
    return this.#shutdownResult(items[0]?.serviceName ?? service, items, stale)
  }

  async #readStopped(ref: string): Promise<PollResult> {
    const { items, stale } = await readTasks(this.#caller, { service: this.#id ?? ref }, this.#head)
    const service = await this.#caller.call('services.get', { ref: this.#id ?? ref }, this.#head())
    this.#id = service.id
    this.#awaitsCounts = fallsShort(service, this.#goal)
    this.#drainMs = (service.spec.drainMs ?? 0) + (service.spec.task.stopGraceMs ?? 0)
    return { ...this.#shutdownResult(service.name, items, stale), ...evaluateStopGoal(service, items) }
  }

  async #readNode(ref: string): Promise<PollResult> {
    const node = await this.#caller.call('nodes.get', { ref: this.#id ?? ref }, this.#head())
    this.#id = node.id
    const { items, stale } = await readTasks(this.#caller, { node: node.id }, () => ({
      ...this.#head(),
      namespace: allNamespaces,
    }))
    // A task on a node that is down is not waited for. The leader does not mark it `away` while a drain still lets it run.
    const tasks = items.map((task) => ({
      ...task,
      name: qualifiedName(task, task.name),
      away: task.away || node.state === 'down',
    }))
    const message = `node ${node.name} is ${node.availability}, no longer drained: its tasks stay`
    const failure = new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'node is not drained', reason: 'superseded' })
    return { ...this.#shutdownResult(node.name, tasks, stale), failure: node.availability === 'drain' ? undefined : failure }
  }

  #shutdownResult(name: string, tasks: readonly Task[], isStale: boolean): PollResult {
    const checked = progressOfShutdown(tasks)
    const { progress } = checked
    const describe = (afterMs: number): SkeinError =>
      notConverged(`${name}: after ${this.#timeoutMs ?? afterMs} ms ${stillRunningText(progress.ending ?? [])}`, name, progress)
    return { checked, isStale, leaderMs: undefined, failure: undefined, describe }
  }
}

/** True if the service's record alone shows that there is more to wait for. */
function fallsShort({ running, desired, rollout }: Service, { type }: Goal): boolean {
  return type === 'stopped' ? running > 0 : running !== desired || isUnderWay(rollout)
}

/** The task's program runs, but has not passed its checks. Its output may say why. */
function isUnproven(task: Task): boolean {
  return task.current && (task.observed === 'starting' || isFailing(task))
}

function notConverged(message: string, service: string, { running, desired }: Progress): SkeinError<'ERR_SKEIN_NOT_CONVERGED'> {
  return new SkeinError('ERR_SKEIN_NOT_CONVERGED', message, { service, running, desired })
}

/** Consumes a watch and wakes the polling loop. If the watch fails, only periodic polling remains. */
class ChangeFeed {
  readonly #changes: AsyncIterator<Change>
  #rest = new AbortController()

  constructor(changes: AsyncIterable<Change>, onChange: (change: Change) => void) {
    this.#changes = changes[Symbol.asyncIterator]()
    void this.#read(onChange)
  }

  async #read(onChange: (change: Change) => void): Promise<void> {
    for (;;) {
      const next = await this.#changes.next().catch(() => undefined)
      if (next === undefined || next.done) return
      onChange(next.value)
      this.wake()
    }
  }

  /** Resolves with the next change, or after `waitMs`. */
  async orAfter(clock: Clock, waitMs: number): Promise<void> {
    this.#rest = new AbortController()
    await pause(clock, waitMs, this.#rest.signal)
  }

  wake(): void {
    this.#rest.abort()
  }

  /** Not awaited: a link that hangs must not hold up a response. */
  end(): void {
    this.#changes.return?.().catch(() => undefined)
  }
}
