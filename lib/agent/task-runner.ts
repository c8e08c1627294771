import { constants } from 'node:os'
import type { AssignedTask, TaskReport } from '../api/session.js'
import { abortable } from '../base/abort.js'
import { unreachable } from '../base/assert.js'
import { backoffMs } from '../base/backoff.js'
import type { Clock } from '../base/clock.js'
import { type Deferred, deferred } from '../base/deferred.js'
import { messageOf, SkeinError } from '../base/errors.js'
import type { Logger } from '../base/logger.js'
import type { Random } from '../base/random.js'
import type { Assigned, KeptLog, LogOptions, RuntimeDriver, Unit, UnitEnd, UnitLogLine } from '../drivers/driver.js'
import { type DesiredState, isTerminal } from '../model/task.js'
import { isStopWanted, laterDesired, next, type Observation, type Outcome, observe } from './task-machine.js'
import { filledEnv } from './templates.js'
import { pauseOrThrow } from './waits.js'

export interface TaskRunnerOptions {
  /** Id of the node that runs it. */
  readonly node: string
  readonly task: AssignedTask
  /** What was last observed. */
  readonly report: TaskReport
  /** The unit that still runs since before a restart of the agent. */
  readonly unit?: Unit | undefined
  /** Lines of the task from before a restart of the agent. */
  readonly kept?: KeptLog | undefined
  /** @throws {SkeinError} ERR_SKEIN_NO_DRIVER */
  readonly driver: (name: string) => RuntimeDriver
  /** The task's secrets and configs by target, once they are here. @throws {SkeinError} ERR_SKEIN_TASK_REJECTED, ERR_SKEIN_ABORTED */
  readonly payloads: (task: AssignedTask, signal: AbortSignal) => Promise<TaskPayloads>
  /** Resolves when the state is remembered; only then is it acted on. */
  readonly record: (report: TaskReport) => Promise<void>
  /** Fires with the reason when this peer begins to end. */
  readonly ending: AbortSignal
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
}

export type TaskPayloads = Pick<Assigned, 'secrets' | 'configs'>

const { signals } = constants

/** More words than that of a task's state are cut off. */
const messageMaxChars = 1_000
const stopRetry = { firstMs: 500, maxMs: 30_000 }
/** When the whole agent stops, a unit that cannot be stopped is given up after so many tries. */
const haltTriesMax = 3
/** ... and so long after the grace its driver was given. */
const haltExtraMs = 5_000

const unitParts = ['start', 'wait', 'stop', 'remove', 'logs'] as const satisfies readonly (keyof Unit)[]

/**
 * A service manager may send its stop signal to the peer and to all its tasks at once (systemd's KillMode=control-group), and the machine
 * does when it goes down. A task that such a signal ended waits this long for its peer to say that it ends too. A shorter time takes the end
 * of the peer for a failure of the task; a longer one delays the successor of a task that somebody killed.
 */
const sharedSignalMs = 500
const sharedSignalCodes: ReadonlySet<number> = new Set(
  [signals.SIGTERM, signals.SIGHUP, signals.SIGINT].map((number) => 128 + number),
)

type Stopped =
  | { readonly type: 'gone'; readonly end: UnitEnd }
  | { readonly type: 'never-began' }
  | { readonly type: 'stuck'; readonly why: string }
  | { readonly type: 'left' }

/** Walks one task through its states against one unit of a driver. Decisions are the task machine's; this carries them out. */
export class TaskRunner {
  readonly #options: TaskRunnerOptions
  readonly #stopWanted = new AbortController()
  /** Fires when the loop shall look again, whatever it waits for. */
  readonly #leaving = new AbortController()
  /** Fires when a stopping agent has waited long enough for the driver. */
  readonly #overdue = new AbortController()
  readonly #prepared = deferred()
  #report: TaskReport
  #desired: DesiredState
  #unit: Unit | undefined
  #desireChanged: Deferred<void> = deferred()
  #halted: string | undefined
  #fenced: string | undefined
  #ended: Promise<void> | undefined

  constructor(options: TaskRunnerOptions) {
    this.#options = options
    this.#report = options.report
    this.#desired = options.task.desired
    if (isStopWanted(this.#desired)) this.#stopWanted.abort()
    if (options.unit !== undefined) this.#hold(options.unit)
  }

  /** The assignment with the present wish. */
  get task(): AssignedTask {
    return { ...this.#options.task, desired: this.#desired }
  }

  get report(): TaskReport {
    return this.#report
  }

  /** Resolves when the task is over or was left; rejects when its state could not be remembered. */
  run(): Promise<void> {
    this.#ended ??= this.#run()
    return this.#ended
  }

  /** A wish that is not later than the present one is ignored. Says whether it was news. */
  desire(desired: DesiredState): boolean {
    const later = laterDesired(this.#desired, desired)
    if (later === this.#desired) return false
    this.#desired = later
    if (isStopWanted(later)) this.#stopWanted.abort()
    this.#wake()
    return true
  }

  /** Stops the task because this agent ends: no crash, and no attempt that counts. */
  async halt(why: string): Promise<void> {
    this.#halted ??= why
    const { clock, task } = this.#options
    const cancel = clock.after(task.spec.stopGraceMs + haltExtraMs, () => this.#overdue.abort())
    try {
      await this.#stopNow()
    } finally {
      cancel()
    }
  }

  /** Stops the task because it must not run unheard of: as if it was wished, but it is this node's own decision, and final. */
  async fence(why: string): Promise<void> {
    this.#fenced ??= why
    await this.#stopNow()
  }

  /** It is on its way out, by whoever's wish. */
  get isStopping(): boolean {
    return this.#stopWanted.signal.aborted
  }

  async #stopNow(): Promise<void> {
    this.#stopWanted.abort()
    this.#wake()
    try {
      await this.run()
    } catch (error) {
      // Its state cannot be remembered any more; it must not run on for that.
      await this.#stop()
      throw error
    }
  }

  /** Ends the loop and leaves the unit as it is. */
  async leave(): Promise<void> {
    this.#leaving.abort()
    this.#stopWanted.abort()
    this.#wake()
    await this.run()
  }

  /** Stops the task and frees what its unit held. */
  async remove(): Promise<void> {
    this.desire('remove')
    await this.run()
    if (this.#leaving.signal.aborted) return
    try {
      await this.#unit?.remove()
      await this.#options.kept?.remove()
    } catch (error) {
      // The task is over; what it left on disk must not keep it in the cluster's memory.
      this.#options.logger.warn({ task: this.#report.id, why: messageOf(error) }, 'could not remove what a task left behind')
    }
  }

  /** Lines of the unit. Before there is one: those from before a restart, or with `follow` those that will come. */
  async *logs(options: LogOptions = {}): AsyncGenerator<UnitLogLine, void, undefined> {
    if (this.#unit === undefined && options.follow === true && !isTerminal(this.#report.state)) {
      const { signal } = options
      // An aborted reader ends quietly, as in a driver's own logs.
      await (signal === undefined ? this.#prepared.promise : abortable(this.#prepared.promise, signal, 'logs').catch(() => {}))
    }
    const lines = (this.#unit ?? this.#options.kept)?.logs(options)
    if (lines !== undefined) yield* lines
  }

  async #run(): Promise<void> {
    while (!this.#leaving.signal.aborted) {
      const isOurs = this.#halted !== undefined || this.#fenced !== undefined
      const desired = isOurs ? laterDesired(this.#desired, 'shutdown') : this.#desired
      const act = next(this.#report.state, desired, this.#unit !== undefined)
      switch (act.type) {
        case 'advance':
          await this.#observed({ state: act.to, message: act.to })
          break
        case 'prepare':
          await this.#learned(await this.#prepare())
          break
        case 'start':
          await this.#learned(await this.#start())
          break
        case 'wait':
          await this.#learned(await this.#wait())
          break
        case 'stop':
          await this.#stopped(await this.#stop())
          break
        case 'hold':
          await this.#desireChanged.promise
          break
        case 'end':
          this.#prepared.resolve()
          return
        default:
          unreachable(act)
      }
    }
  }

  /** Undefined: a stop came first. A driver that prepares on regardless makes a unit nobody starts; it is removed when it comes. */
  async #prepare(): Promise<Outcome | undefined> {
    const { signal } = this.#stopWanted
    let work: Promise<Unit> | undefined
    try {
      const { task, node } = this.#options
      const driver = this.#options.driver(task.spec.driver)
      work = driver.prepare(assignedOf(task, node, await this.#options.payloads(task, signal)), signal)
      this.#hold(checkUnit(await abortable(work, signal, 'prepare'), task))
      return { type: 'prepared' }
    } catch (error) {
      if (!signal.aborted) return { type: 'refused', why: messageOf(error) }
      void work?.then((unit) => (unit === this.#unit ? undefined : unit.remove())).catch(() => {})
      return undefined
    }
  }

  async #start(): Promise<Outcome | undefined> {
    const { signal } = this.#stopWanted
    try {
      if (this.#unit === undefined) return { type: 'refused', why: 'its unit was lost' }
      await abortable(this.#unit.start(signal), signal, 'start')
      return { type: 'started' }
    } catch (error) {
      return signal.aborted ? undefined : { type: 'refused', why: messageOf(error) }
    }
  }

  async #wait(): Promise<Outcome | undefined> {
    const { signal } = this.#stopWanted
    try {
      if (this.#unit === undefined) return { type: 'refused', why: 'its unit was lost' }
      const end = endOf(await abortable(this.#unit.wait(), signal, 'wait'))
      if (await this.#endsWithPeer(end)) return undefined
      return { type: 'ended', ...end }
    } catch (error) {
      return signal.aborted ? undefined : { type: 'refused', why: messageOf(error) }
    }
  }

  /** Whether it ended because this peer does: then it is stopped, and has neither failed nor finished. */
  async #endsWithPeer({ code }: UnitEnd): Promise<boolean> {
    const { clock, ending } = this.#options
    if (!ending.aborted && sharedSignalCodes.has(code))
      await pauseOrThrow(clock, sharedSignalMs, AbortSignal.any([ending, this.#stopWanted.signal])).catch(() => {}) // told earlier
    if (!ending.aborted) return this.#stopWanted.signal.aborted
    this.#halted ??= String(ending.reason)
    return true
  }

  /** Until it is stopped: to call a task over that still runs would let its successor run beside it. */
  async #stop(): Promise<Stopped> {
    const unit = this.#unit
    if (unit === undefined) return { type: 'never-began' }
    const { clock, random, logger, task } = this.#options
    const signal = AbortSignal.any([this.#leaving.signal, this.#overdue.signal])
    for (let attempt = 0; ; attempt++) {
      try {
        await abortable(unit.stop(task.spec.stopGraceMs), signal, 'stop')
        return { type: 'gone', end: endOf(await abortable(unit.wait(), signal, 'stop')) }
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
    if (this.#leaving.signal.aborted) return { type: 'left' }
    return { type: 'stuck', why: `its driver did not stop it within ${this.#options.task.spec.stopGraceMs + haltExtraMs} ms` }
  }

  async #stopped(stopped: Stopped): Promise<void> {
    if (stopped.type === 'left') return
    const stuck = stopped.type === 'stuck' ? `could not be stopped: ${stopped.why}` : undefined
    // Whatever is called over here is replaced elsewhere, and this must not run twice: left, it is not.
    if (stuck !== undefined && this.#options.task.spec.selfFenceAfterMs !== undefined) return this.#leaving.abort()
    const ownWish = isStopWanted(this.#desired) ? undefined : (this.#fenced ?? this.#halted)
    if (ownWish !== undefined && stuck !== undefined) {
      return this.#observed({ state: 'shutdown', message: `${ownWish}; the task ${stuck}` })
    }
    if (stuck !== undefined) return this.#learned({ type: 'stopped', why: stuck })
    const end = stopped.type === 'gone' ? stopped.end : { why: 'stopped before it started' }
    return this.#learned({ type: 'stopped', ...end, ...(ownWish !== undefined && { why: ownWish }) })
  }

  async #learned(outcome: Outcome | undefined): Promise<void> {
    const observation = outcome && observe(this.#report.state, outcome)
    if (observation !== undefined) await this.#observed(observation)
  }

  async #observed(observation: Observation): Promise<void> {
    if (this.#leaving.signal.aborted) return
    // A driver's words may be of any length; one message over its bound would keep all others from being heard, or a row from being read.
    this.#report = { id: this.#report.id, ...observation, message: observation.message.slice(0, messageMaxChars) }
    const recorded = this.#options.record(this.#report)
    if (this.#report.state !== 'running') return await recorded
    // Whoever must not run any more does not run on because a disk is slow.
    const { signal } = this.#stopWanted
    await abortable(recorded, signal, 'record').catch((error: unknown) => {
      if (!signal.aborted) throw error
    })
  }

  #hold(unit: Unit): void {
    this.#unit = unit
    this.#prepared.resolve()
  }

  #wake(): void {
    const { resolve } = this.#desireChanged
    this.#desireChanged = deferred()
    resolve()
  }
}

/** Drivers are other people's code, perhaps without types. @throws {SkeinError} ERR_SKEIN_TASK_REJECTED */
function checkUnit(unit: Unit, { id, spec: { driver } }: AssignedTask): Unit {
  const has = (name: keyof Unit): boolean => typeof (unit as Partial<Unit> | undefined)?.[name] === 'function'
  if (unitParts.every(has)) return unit
  const missing = unitParts.filter((name) => !has(name)).join(', ')
  const words = `driver ${driver}: what prepare() resolved with is no unit: it has no ${missing}`
  throw new SkeinError('ERR_SKEIN_TASK_REJECTED', words, { task: id })
}

/** As `checkUnit`. What has no exit code was ended by something: it failed. */
function endOf(end: UnitEnd): UnitEnd {
  const { code, why }: { readonly code?: unknown; readonly why?: unknown } = end ?? {}
  const exitCode = Number.isSafeInteger(code) ? (code as number) : 1
  if (why === undefined) return { code: exitCode }
  return { code: exitCode, why: typeof why === 'string' ? why : messageOf(why) }
}

/** The task as its driver is told of it. */
export function assignedOf(
  task: AssignedTask,
  node: string,
  { secrets, configs }: TaskPayloads = { secrets: new Map(), configs: new Map() },
): Assigned {
  const { id, service, slot, spec } = task
  return { id, service, slot: String(slot), spec: { ...spec, env: filledEnv(task, node) }, secrets, configs }
}
