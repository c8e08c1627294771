/**
 * Takes one task through its states on a worker: accepted, preparing, ready, starting, running, and a final state.
 *
 * `task-states` chooses each step from the observed and the desired state. The runner executes it on the task's unit, which is
 * the driver's handle for its container, process or function. Each state is recorded before the next step, so that a restarted
 * agent knows which tasks may be running.
 */

import { constants } from 'node:os'
import { unreachable } from '../../base/assert.js'
import { abortable } from '../../base/async/abort.js'
import { backoffMs } from '../../base/backoff.js'
import { copyInput } from '../../base/copy.js'
import { messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { pause } from '../../base/pause.js'
import type { Random } from '../../base/random.js'
import { invokeCallback } from '../../base/user-code.js'
import { abilitiesOf, unmetNeed } from '../../model/nodes/driver-abilities.js'
import type { TaskReason } from '../../model/reasons/task.js'
import { changesHealth, startingReason } from '../../model/spec/health.js'
import { type DesiredState, isTerminal, taskStateRank } from '../../model/tasks/task.js'
import type { LogOptions, UnitLogLine } from '../../model/tasks/task-io.js'
import { taskStatus, withStatus } from '../../model/tasks/task-status.js'
import type { AssignedTask, TaskReport } from '../../protocol/contract/peers/session.js'
import type { KeptLog, Unit, UnitEnd, UnitStreams } from '../drivers/driver.js'
import { type MinimalDriver, withUnitDefaults } from '../drivers/minimal-driver.js'
import { assignedOf, type TaskPayloads } from './driver-input.js'
import type { GenericPool } from './generic-pool.js'
import { earlyExitReason } from './health-rules.js'
import type { LogCollector } from './retained-logs/collector.js'
import { specFor } from './stored-image.js'
import { TaskChecks, type TaskChecksOptions } from './task-checks.js'
import {
  endsFromOutside,
  type HaltReason,
  isStopWanted,
  laterDesired,
  nextTaskAction,
  type ObservedTaskState,
  stateAfterStep,
  type TaskEnd,
  type TaskStepResult,
} from './task-states.js'
import { checkUnit, driverReason, endOfUnit, messageMaxChars, stopExtraMs, UnitLifecycle } from './unit-lifecycle.js'
import { checkedLines } from './unit-lines.js'
import { pauseOrThrow } from './waits.js'

export interface TaskRunnerOptions extends TaskChecksOptions {
  readonly task: AssignedTask
  /** The last observed state. */
  readonly report: TaskReport
  /** A unit that kept running through a restart of the agent. */
  readonly unit?: Unit | undefined
  /** The task's log from before a restart of the agent. */
  readonly retainedLog?: KeptLog | undefined
  /** @throws {SkeinError} ERR_SKEIN_NO_DRIVER */
  readonly driver: (name: string) => MinimalDriver
  /** The task's secrets and configs by target, once they have arrived. @throws {SkeinError} ERR_SKEIN_TASK_REJECTED, ERR_SKEIN_ABORTED */
  readonly payloads: (task: AssignedTask, signal: AbortSignal) => Promise<TaskPayloads>
  /** A promise for each task that must exit before this one starts. They never reject. */
  readonly predecessors: () => readonly Promise<unknown>[]
  /** Stores a state. The runner waits for this before it acts on the state. */
  readonly record: (report: TaskReport) => Promise<void>
  /** Called when the task begins or ceases to fail its probes. The runner does not wait until that change of `report` is stored. */
  readonly healthChanged: () => void
  /** Fires with the reason when this peer starts to shut down. */
  readonly ending: AbortSignal
  readonly generic: GenericPool
  readonly logs?: Pick<LogCollector, 'prepared' | 'remove'> | undefined
  readonly random: Random
  readonly logger: Logger
}

const { signals } = constants

const stopRetry = { firstMs: 500, maxMs: 30_000 }
/** During shutdown the agent gives up on a unit after this many failed attempts to stop it. */
const haltTriesMax = 3
/** How long a stop waits for a pending `start`. A shutdown must call `stop` within `stopExtraMs`. */
const [startWaitMs, haltStartWaitMs] = [10_000, 4_000]
/** An endpoint needs up to three gossip pushes, 100 ms apart, to reach a worker. A longer time slows every stop. */
const noticeMs = 500

/** How long a task with `attach` waits for its caller, who may have gone. */
const callerWaitMs = 60_000

/**
 * A service manager (systemd's KillMode=control-group) or a host shutdown may signal the peer and all its tasks at once. When
 * such a signal ends a task, the runner waits this long to see whether the peer stops too. A shorter wait mistakes a shutdown for
 * a task failure. A longer wait delays the replacement of a task that was killed on its own.
 */
const sharedSignalMs = 500
/**
 * How long a driver may clean up after an exit before the exit is reported separately. A shorter time costs most exits a second
 * report. A longer time lets a dead program pass a short `monitorMs`.
 */
export const cleanupQuietMs = 100
const sharedSignalCodes: ReadonlySet<number> = new Set(
  [signals.SIGTERM, signals.SIGHUP, signals.SIGINT].map((number) => 128 + number),
)

/**
 * The outcome of a stop. `gone`: the unit has ended. `never-began`: there was no unit. `stuck`: the agent has given up on
 * stopping it. `left`: the unit is left as it is for the next agent.
 */
type Stopped =
  | { readonly type: 'gone'; readonly end: TaskEnd }
  | { readonly type: 'never-began' }
  | { readonly type: 'stuck'; readonly why: string }
  | { readonly type: 'left' }

export class TaskRunner {
  readonly #options: TaskRunnerOptions
  readonly #createdAt: Date
  /** Cancels the driver's `prepare` and `start`, and the checks. It aborts when a stop is requested, or the start has failed. */
  readonly #cancel = new AbortController()
  /** A promise instead of a second signal, because on Node 20 signals are slow to create, to read and to collect. */
  readonly #stopRequested = Promise.withResolvers<void>()
  #isStopping = false
  /** Fires when the agent no longer waits for the driver to stop the unit. */
  readonly #overdue = new AbortController()
  /** Ends the wait for open connections. A self-fencing task must stop before the leader replaces it. */
  readonly #skipDrain = new AbortController()
  readonly #prepared = Promise.withResolvers<void>()
  readonly #callerAttached = Promise.withResolvers<void>()
  #awaitsCaller: boolean
  #report: TaskReport
  #task: AssignedTask
  #lifecycle: UnitLifecycle | undefined
  #desireChanged: PromiseWithResolvers<void> = Promise.withResolvers<void>()
  #drained: Promise<void> | undefined
  /** The loop must end, and leave the unit as it is. */
  #isLeaving = false
  /** Set if the task must stop because the agent shuts down. */
  #halted: HaltReason | undefined
  /** Set if the task must stop because it may not run without contact with the leader (self-fencing). */
  #fenced: HaltReason | undefined
  readonly #checks: TaskChecks
  #ended: Promise<void> | undefined

  constructor(options: TaskRunnerOptions) {
    this.#options = options
    this.#createdAt = new Date(options.clock.wallMs())
    this.#report = options.report
    this.#task = options.task
    this.#awaitsCaller = options.task.spec.attach !== undefined && options.unit === undefined
    this.#checks = new TaskChecks(this, options)
    if (isStopWanted(this.#task.desired)) this.#requestStop()
    if (options.unit !== undefined) this.#setUnit(options.unit)
  }

  /** The assignment with the current desired state. */
  get task(): AssignedTask {
    return this.#task
  }

  get unit(): Unit | undefined {
    return this.#lifecycle?.unit
  }

  get report(): TaskReport {
    return this.#report
  }

  /** Resolves when the task has ended, or after `leave`. Rejects if a state could not be stored. */
  run(): Promise<void> {
    this.#ended ??= this.#run()
    return this.#ended
  }

  /** Advances the desired state and returns whether it changed. An earlier state is ignored. */
  desire(desired: DesiredState): boolean {
    const later = laterDesired(this.#task.desired, desired)
    if (later === this.#task.desired) return false
    this.#task = { ...this.#task, desired: later }
    if (isStopWanted(later)) this.#requestStop()
    this.#wake()
    return true
  }

  /** Continues as the task that a restored manager has created under the same id and spec. */
  continueAs({ createdAtMs }: AssignedTask): void {
    this.#task = { ...this.#task, createdAtMs }
  }

  /** Stops the task because the agent shuts down. This counts neither as a failure nor as a restart attempt. */
  async halt(reason: HaltReason): Promise<void> {
    this.#halted ??= reason
    if (this.#beginDrain()) await this.#drained
    const { clock, task } = this.#options
    const cancel = clock.after(task.spec.stopGraceMs + stopExtraMs, () => this.#overdue.abort())
    try {
      await this.#stopNow()
    } finally {
      cancel()
    }
  }

  /** Gives the task its caller's input and output, and lets it start. `relayed` resolves after all output. */
  attach(streams: UnitStreams): { readonly unit: Unit; readonly relayed: Promise<void> } {
    const unit = this.unit
    if (!this.#awaitsCaller || unit?.attach === undefined) throw new Error('it does not wait for a caller')
    this.#awaitsCaller = false
    this.#callerAttached.resolve()
    return { unit, relayed: unit.attach(streams) }
  }

  /** Stops a task with `selfFenceAfterMs` permanently, because this node has lost contact with the leader. */
  async fence(reason: HaltReason): Promise<void> {
    this.#fenced ??= reason
    this.#skipDrain.abort()
    await this.#stopNow()
  }

  /** Whether the manager or this node has asked the task to stop. */
  get isStopping(): boolean {
    return this.#isStopping
  }

  /** Reports another reason for the same state, if the cluster records such a change. */
  reportReason(reason: TaskReason): void {
    const report = withStatus(this.#report, taskStatus(reason, messageMaxChars))
    if (!changesHealth(this.#report, report)) return
    this.#report = report
    this.#options.healthChanged()
  }

  async #stopNow(): Promise<void> {
    this.#requestStop()
    this.#wake()
    try {
      await this.run()
    } catch (error) {
      // Stop the unit even though its state can no longer be stored.
      await this.#stop()
      throw error
    }
  }

  /** Ends the loop without stopping the unit, so that the next agent can take it over. */
  async leave(): Promise<void> {
    this.#leaveUnit()
    this.#skipDrain.abort()
    this.#requestStop()
    this.#wake()
    await this.run()
  }

  /** Stops the task and frees what its unit held. */
  async remove(): Promise<void> {
    this.desire('remove')
    await this.run()
    if (this.#isLeaving) return
    if (this.#options.logs) await this.#options.logs.remove(this.#report.id)
    try {
      await this.#lifecycle?.remove()
      await this.#options.retainedLog?.remove()
    } catch (error) {
      // The task has ended. Leftover files must not prevent its removal.
      this.#options.logger.warn({ task: this.#report.id, why: messageOf(error) }, 'could not remove what a task left behind')
    }
  }

  /** The unit's log. Without a unit, yields the lines kept from before a restart, or with `follow` waits for the unit. */
  async *logs(options: LogOptions = {}): AsyncGenerator<UnitLogLine, void, undefined> {
    if (this.unit === undefined && options.follow === true && !isTerminal(this.#report.state)) {
      const { signal } = options
      // An aborted reader ends quietly, as in a driver's own logs.
      await (signal === undefined ? this.#prepared.promise : abortable(this.#prepared.promise, signal, 'logs').catch(() => {}))
    }
    const { task, driver, retainedLog } = this.#options
    const log = this.unit ?? retainedLog
    if (log === undefined) return
    if (this.unit?.isSelfSupervised) yield* await Promise.resolve(log.logs(options))
    else yield* checkedLines(driver(task.spec.driver), log, options, this.#createdAt)
  }

  async #run(): Promise<void> {
    while (!this.#isLeaving) {
      const isStoppedLocally = this.#halted !== undefined || this.#fenced !== undefined || this.#checks.failure !== undefined
      const desired = isStoppedLocally ? laterDesired(this.#task.desired, 'shutdown') : this.#task.desired
      const action = nextTaskAction(this.#report.state, desired, this.unit !== undefined)
      switch (action.type) {
        case 'advance':
          await this.#recordState({
            state: action.to,
            reason: action.to === 'starting' ? startingReason(this.#checks.health) : { code: action.to },
          })
          break
        case 'prepare':
          await this.#finishStep(await this.#prepare())
          break
        case 'start':
          await this.#finishStep(await this.#start())
          break
        case 'wait':
          await this.#finishStep(await this.#wait())
          break
        case 'stop':
          await this.#finishStop(await this.#stop())
          break
        case 'hold':
          await this.#desireChanged.promise
          break
        case 'end':
          this.#options.traffic?.close(this.#report.id)
          this.#prepared.resolve()
          return
        default:
          unreachable(action)
      }
    }
  }

  /** Resolves with undefined if a stop came first. A unit that the driver still delivers afterwards is removed. */
  async #prepare(): Promise<TaskStepResult | undefined> {
    const { signal } = this.#cancel
    let work: Promise<Unit> | undefined
    try {
      const { task, node } = this.#options
      const driver = this.#options.driver(task.spec.driver)
      // Check that the driver can do what the task needs. The leader may have placed it under another driver or release.
      const unmet = driver.abilities && unmetNeed(task.spec, abilitiesOf(driver.name, { [driver.name]: driver.abilities }))
      if (unmet !== undefined) return refused(unmet)
      const genericIds = task.spec.reserve.generic && (await this.#options.generic.claim(task, signal))
      if (genericIds !== undefined) this.#task = { ...this.#task, genericIds }
      const { traffic } = this.#options
      if (task.spec.ports !== undefined) await driver.awaitPredecessors?.(task, signal)
      const ownPorts = task.spec.ports && (await traffic?.reserve(task, signal))
      if (ownPorts !== undefined) this.#task = { ...this.#task, ownPorts }
      const serviceVariables = traffic?.names && (await traffic.names.variablesOf(task, signal))
      if (serviceVariables !== undefined) this.#task = { ...this.#task, serviceVariables }
      const assigned = assignedOf(this.task, node, await this.#options.payloads(task, signal))
      // Tasks share their spec, so the driver gets a copy that it may change.
      work = invokeCallback('prepare', () =>
        driver.prepare({ ...assigned, spec: copyInput(specFor(driver, assigned.spec)) }, signal),
      ).then(withUnitDefaults)
      this.#setUnit(checkUnit(await abortable(work, signal, 'prepare'), task))
      if (task.spec.attach && !this.unit?.attach)
        return refused(
          `the ${driver.name} driver passes no input or terminal to a task; omit input, terminal and onOutput (-i, -t), and read its log`,
        )
      return { type: 'prepared' }
    } catch (error) {
      if (!signal.aborted) return refused(error)
      void work?.then((unit) => (unit === this.unit ? undefined : unit.remove())).catch(() => {})
      return undefined
    }
  }

  async #start(): Promise<TaskStepResult | undefined> {
    const { signal } = this.#cancel
    const lifecycle = this.#lifecycle
    if (lifecycle === undefined) return refused('its unit was lost')
    try {
      // A recovered unit already runs.
      if (this.#options.unit === undefined) {
        for (const ended of this.#options.predecessors()) await abortable(ended, signal, 'start')
        if (this.#awaitsCaller) await this.#awaitCaller(signal)
        await this.#startUnit(lifecycle)
      }
    } catch (error) {
      return this.#isStopping ? undefined : refused(error)
    }
    try {
      const first = await this.#checks.watchHealth(lifecycle.unit, 'starting', signal)
      const isAlive = first === undefined || first.state === 'healthy'
      const awaitsReady = isAlive && this.#options.task.spec.ready !== undefined
      const health = awaitsReady ? await this.#checks.untilReady(lifecycle.unit, signal) : first
      if (health?.state === 'unhealthy') return undefined
      if (health?.state !== 'ended') return { type: 'started' }
      const end = await lifecycle.ended(health.end)
      return (await this.#endsWithPeer(end))
        ? undefined
        : { type: 'ended', ...end, reason: earlyExitReason(end, awaitsReady ? 'ready' : 'healthy') }
    } catch (error) {
      return await this.#lostTrack(error)
    }
  }

  /** The task may still run after its `wait` has failed, so it is stopped before it can be replaced. */
  async #lostTrack(error: unknown): Promise<TaskStepResult | undefined> {
    if (this.isStopping) return undefined
    // A rollout must not count the time of the stop as running healthy.
    this.#checks.recordProbe({ code: 'health-check-failing', detail: messageOf(error) })
    // A self-fencing task must never run twice, and a self-supervised unit's `stop` fails only while it may still run.
    if (this.unit?.isSelfSupervised || this.#task.spec.selfFenceAfterMs !== undefined)
      return (await this.#stop()).type === 'gone' ? refused(error) : undefined
    if (this.#beginDrain()) await this.#drained
    if (!this.#isLeaving) await this.#lifecycle?.cleanUp()
    return refused(error)
  }

  async #awaitCaller(signal: AbortSignal): Promise<void> {
    const giveUp = (): void =>
      this.#callerAttached.reject(new Error(`its caller did not connect within ${callerWaitMs / 1000} s`))
    const cancel = this.#options.clock.after(callerWaitMs, giveUp)
    try {
      await abortable(this.#callerAttached.promise, signal, 'start')
    } finally {
      this.#awaitsCaller = false
      cancel()
    }
  }

  async #startUnit(lifecycle: UnitLifecycle): Promise<void> {
    let isStarting = true
    const onDelay = (reason: string): void => {
      if (isStarting) this.reportReason({ code: 'start-delayed', detail: messageOf(reason) })
    }
    try {
      await lifecycle.start(this.#cancel, onDelay)
    } finally {
      isStarting = false
    }
    this.reportReason(startingReason(this.#checks.health))
  }

  async #wait(): Promise<TaskStepResult | undefined> {
    const over = new AbortController()
    const { signal } = this.#cancel
    try {
      if (this.#lifecycle === undefined) return refused('its unit was lost')
      const { unit } = this.#lifecycle
      this.#openTraffic(unit)
      // Without probes, nothing else would clear a fault that an earlier agent has reported.
      if (this.#options.unit !== undefined && this.#checks.health === undefined) this.#checks.recordProbe(undefined)
      const watchReadiness = (): void => {
        if (this.#options.task.spec.ready !== undefined) this.#checks.watchReadiness(unit, AbortSignal.any([signal, over.signal]))
      }
      unit.watchOutsideChanges?.((detail, cause) => {
        if (over.signal.aborted) return
        if (cause === 'restart') {
          this.#checks.recordRestart()
          watchReadiness()
        }
        if (detail === undefined) this.#openTraffic(unit)
        this.#checks.recordOutsideFault(detail)
      })
      watchReadiness()
      this.#failAfterExit(unit, over).catch(() => {}) // `wait` still reports the end
      if ((await this.#checks.watchRunning(unit, signal))?.state === 'unhealthy') return undefined
      const end = await this.#lifecycle.ended(await abortable(endOfUnit(unit), signal, 'wait'))
      if (await this.#endsWithPeer(end)) return undefined
      return { type: 'ended', ...end }
    } catch (error) {
      return await this.#lostTrack(error)
    } finally {
      over.abort()
    }
  }

  #openTraffic(unit: Unit): void {
    if (this.#drained === undefined) this.#options.traffic?.open(this.task, unit)
    if (this.#checks.isUnready) this.#options.traffic?.setHealth(this.#report.id, 'unready')
  }

  /** The cleanup after an exit can take seconds on a busy host. A rollout must not count that time as running healthy. */
  async #failAfterExit({ programExited }: Unit, over: AbortController): Promise<void> {
    if (programExited === undefined) return
    await programExited
    await pause(this.#options.clock, cleanupQuietMs, over.signal)
    if (!over.signal.aborted) this.#checks.recordProbe({ code: 'program-exited' })
  }

  /** Whether the task ended because this peer shuts down. Such a task counts as stopped, not as failed or complete. */
  async #endsWithPeer({ code }: UnitEnd): Promise<boolean> {
    const { clock, ending } = this.#options
    if (!ending.aborted && sharedSignalCodes.has(code))
      // An abort only cuts the wait short.
      await pauseOrThrow(clock, sharedSignalMs, AbortSignal.any([ending, this.#cancel.signal])).catch(() => {})
    if (!ending.aborted) return this.#isStopping
    this.#halted ??= ending.reason as HaltReason
    return true
  }

  /** Takes the task out of the traffic, once. Returns whether there is a drain to wait for. */
  #beginDrain(): boolean {
    this.#drained ??= this.#options.traffic?.drain(this.#report.id, this.#skipDrain.signal)
    return this.#drained !== undefined
  }

  /** Gives clients that use the task's endpoint directly time to see it drain. Undefined if the task has no such endpoint. */
  #announceDrain(): Promise<void> | undefined {
    const isAnnounced = this.#task.ownPorts !== undefined && this.#report.state === 'running' && isStopWanted(this.#task.desired)
    return isAnnounced ? pause(this.#options.clock, noticeMs, this.#skipDrain.signal) : undefined
  }

  /** Retries until the unit has stopped. Reporting a running task as ended would let its replacement run beside it. */
  async #stop(): Promise<Stopped> {
    const lifecycle = this.#lifecycle
    if (lifecycle === undefined) return { type: 'never-began' }
    const notice = this.#announceDrain()
    if (this.#beginDrain()) await this.#drained
    if (notice !== undefined) await notice
    const start = lifecycle.awaitStart(this.#halted === undefined ? startWaitMs : haltStartWaitMs, this.#skipDrain.signal)
    if (start !== undefined) await start
    if ((notice ?? this.#drained) !== undefined && this.#isLeaving) return { type: 'left' }
    const { clock, random, logger, task } = this.#options
    const { signal } = this.#overdue
    for (let attempt = 0; ; attempt++) {
      try {
        return { type: 'gone', end: await lifecycle.stop() }
      } catch (error) {
        if (signal.aborted) return this.#givenUp()
        const why = messageOf(error)
        logger.warn({ task: task.id, attempt, why }, 'could not stop a task')
        if (this.#halted !== undefined && attempt + 1 >= haltTriesMax) return { type: 'stuck', why }
        try {
          await pauseOrThrow(clock, backoffMs(attempt, stopRetry, random), signal)
        } catch {
          return this.#givenUp() // only an abort ends a pause early
        }
      }
    }
  }

  #givenUp(): Stopped {
    if (this.#isLeaving) return { type: 'left' }
    return { type: 'stuck', why: `its driver did not stop it within ${this.#options.task.spec.stopGraceMs + stopExtraMs} ms` }
  }

  async #finishStop(stopped: Stopped): Promise<void> {
    if (stopped.type === 'left') return
    const stuck = stopped.type === 'stuck' ? `could not be stopped: ${stopped.why}` : undefined
    // Do not report a stuck self-fencing task as ended: the leader would replace it, and it would run twice.
    if (stuck !== undefined && this.#options.task.spec.selfFenceAfterMs !== undefined) return this.#leaveUnit()
    // Probes fail while an engine shuts its containers down.
    if (this.#checks.failure !== undefined && stopped.type === 'gone' && endsFromOutside(stopped.end))
      return this.#finishStep({ type: 'ended', ...stopped.end })
    if (this.#checks.failure !== undefined) return this.#finishStep({ type: 'unhealthy', reason: this.#checks.failure })
    const localReason = isStopWanted(this.#task.desired) ? undefined : (this.#fenced ?? this.#halted)
    if (localReason !== undefined && stuck !== undefined) {
      const detail = `${localReason.detail && `${localReason.detail}; `}the task ${stuck}`
      return this.#recordState({ state: 'shutdown', reason: { ...localReason, detail } })
    }
    if (stuck !== undefined) return this.#finishStep({ type: 'stopped', reason: { code: 'other', detail: stuck } })
    const end = stopped.type === 'gone' ? stopped.end : ({ reason: { code: 'never-started' } } as const)
    return this.#finishStep({ type: 'stopped', ...end, ...(localReason !== undefined && { reason: localReason }) })
  }

  async #finishStep(outcome: TaskStepResult | undefined): Promise<void> {
    const observation = outcome && stateAfterStep(this.#report.state, outcome)
    if (observation === undefined) return
    // A task that starts unhealthy must not look healthy for a moment, because that would start its dependents.
    const fault = observation.state === 'running' && this.#checks.health?.reportOnly ? this.#checks.probeFailure : undefined
    await this.#recordState({ ...observation, ...(fault && { reason: fault }) })
  }

  async #recordState({ reason, ...observation }: ObservedTaskState): Promise<void> {
    if (this.#isLeaving) return
    // A driver's message may have any length. An oversized message would block all other reports or make the row unreadable.
    this.#report = { id: this.#report.id, ...observation, ...taskStatus(reason, messageMaxChars) }
    const recorded = this.#options.record(this.#report)
    if (isTerminal(this.#report.state) || taskStateRank(this.#report.state) < taskStateRank('ready')) return await recorded
    // A slow disk must not delay stopping the task.
    await Promise.race([this.#stopRequested.promise, recorded])
  }

  #requestStop(): void {
    this.#isStopping = true
    this.#stopRequested.resolve()
    this.#cancel.abort()
  }

  #leaveUnit(): void {
    this.#isLeaving = true
    this.#overdue.abort()
  }

  #setUnit(unit: Unit): void {
    this.#lifecycle = new UnitLifecycle(unit, this.#options, this.#overdue)
    this.#options.logs?.prepared(this.#report.id, unit)
    this.#prepared.resolve()
  }

  #wake(): void {
    const { resolve } = this.#desireChanged
    this.#desireChanged = Promise.withResolvers<void>()
    resolve()
  }
}

function refused(error: unknown): TaskStepResult {
  return { type: 'refused', reason: driverReason(error) }
}
