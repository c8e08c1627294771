/** One manager's copy of a machine. It follows the tables outside Raft's apply step, so the app's code cannot damage them. */
import { setImmediate } from 'node:timers/promises'
import type { StateMachine } from '../api/machine-types.js'
import { whenAborted } from '../base/abort.js'
import type { Clock } from '../base/clock.js'
import { SkeinError } from '../base/errors.js'
import type { Logger } from '../base/logger.js'
import type { Machine } from '../model/machine.js'
import type { View } from '../store/view.js'
import { machineFailed, wordsOf } from './failure.js'
import { type CopyState, nextStep, type Step } from './next-step.js'
import { ownBytes } from './plain-data.js'
import { type Result, Results, resultOf } from './results.js'
import { restoreSnapshot, sliceMs, takeSnapshot } from './snapshots.js'
import { type Wait, Waiters } from './waiters.js'

/** The tables of one period as a manager. */
export interface Source {
  view(): Pick<View, 'machines' | 'version'>
  /** Aborts when the peer stops being a manager. */
  readonly ended: AbortSignal
}

/** The state at a log index, in the pieces of a checkpoint. */
export interface Capture {
  readonly index: number
  readonly pieces: readonly Uint8Array[]
}

/** A `restore` that takes longer is logged. It is not abandoned, because it may still change the object. */
const slowRestoreMs = 10_000
const restartWords = 'correct the machine, then restart this peer'

export class Copy {
  readonly name: string
  readonly machine: StateMachine<unknown, unknown>
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #waiters: Waiters
  #source: Source | undefined
  #position: CopyState['position']
  #failed: (NonNullable<CopyState['failed']> & { readonly error: SkeinError }) | undefined
  #results = new Results()
  /** The asynchronous method of the app that is running. No command is applied meanwhile. */
  #inside: 'snapshot' | 'restore' | undefined
  #isAwake = false

  constructor(name: string, machine: StateMachine<unknown, unknown>, { clock, logger }: { clock: Clock; logger: Logger }) {
    this.name = name
    this.machine = machine
    this.#clock = clock
    this.#logger = logger
    this.#waiters = new Waiters(clock)
  }

  /** Follows these tables until they end. The object keeps its state, and continues from there with the next tables. */
  follow(source: Source): void {
    this.#source = source
    whenAborted(source.ended, () => {
      this.#source = undefined
      this.#waiters.failAll(this.#stopped())
    })
    this.wake()
  }

  /** Called when the tables may have changed. */
  wake(): void {
    if (this.#isAwake) return
    this.#isAwake = true
    void this.#run()
  }

  /** The log index of the last command in the tables. */
  get lastIndex(): number {
    return this.#source?.view().machines.get(this.name)?.lastIndex ?? 0
  }

  resultAt(index: number): Result | undefined {
    return this.#results.get(index)
  }

  /**
   * Runs `act` between two commands, once the object is sound and includes the command at `index`.
   * @throws {SkeinError} ERR_SKEIN_MACHINE_FAILED, ERR_SKEIN_PRECONDITION (removed), ERR_SKEIN_TIMEOUT, ERR_SKEIN_ABORTED,
   * ERR_SKEIN_STOPPED, or what `act` throws
   */
  async at<T>(index: number, act: () => T, wait: Wait): Promise<T> {
    if (this.#source === undefined) throw this.#stopped()
    const step = this.#inside === 'restore' ? undefined : this.#nextStep(this.#source)
    if (step?.type === 'halt') throw this.#haltError(step)
    if (step !== undefined && step.type !== 'restore' && step.index >= index) return act()
    return await this.#waiters.wait(index, act, wait, () => this.#late(wait.deadlineMs))
  }

  /**
   * Takes a snapshot that includes every command now in the tables. One call at a time.
   * @throws {SkeinError} as `at`
   */
  async capture(wait: Wait): Promise<Capture> {
    return await this.at(this.lastIndex, () => this.#snapshot(), wait)
  }

  async #run(): Promise<void> {
    for (;;) {
      await setImmediate()
      const source = this.#source
      if (source === undefined || this.#inside !== undefined) break
      const step = this.#nextStep(source)
      if (step.type === 'restore') await this.#restore(source, step)
      else if (step.type === 'apply') this.#applySlice(source, step)
      else {
        if (step.type === 'halt') this.#waiters.failAll(this.#haltError(step))
        else this.#waiters.releaseUpTo(step.index)
        break
      }
    }
    this.#isAwake = false
  }

  #nextStep(source: Source): Step {
    const { machines, version } = source.view()
    return nextStep({ position: this.#position, failed: this.#failed }, machines.get(this.name), version)
  }

  #applySlice(source: Source, { record, index: from }: Extract<Step, { type: 'apply' }>): void {
    const untilMs = this.#clock.now() + sliceMs
    for (const { index, term, data } of source.view().machines.commandsAfter(record, from)) {
      let command: unknown
      try {
        command = this.machine.codec.decode(ownBytes(data))
      } catch (cause) {
        // The leader decoded this command before it wrote it. Skipping it would make this copy differ from the others.
        this.#fail(record, 'decode', `codec.decode threw for the command at index ${index}: ${wordsOf(cause)}`, cause)
        return
      }
      const result = resultOf('apply', () => this.machine.apply(command, { index, term }))
      this.#results.add(index, result)
      this.#position = { id: record.id, index }
      this.#waiters.releaseAt(index)
      if (this.#inside !== undefined || this.#clock.now() >= untilMs) return
    }
  }

  async #restore(source: Source, { record, checkpoint }: Extract<Step, { type: 'restore' }>): Promise<void> {
    this.#inside = 'restore'
    const cancel = this.#clock.after(slowRestoreMs, () =>
      this.#logger.warn({ machine: this.name }, this.#late(slowRestoreMs).message),
    )
    const unwatch = whenAborted(source.ended, cancel)
    try {
      this.#results = await restoreSnapshot(this.machine, source.view().machines.pieces(this.name, checkpoint), this.#clock)
      this.#position = { id: record.id, index: checkpoint.index }
      this.#failed = undefined
    } catch (cause) {
      this.#fail(record, 'restore', `restore threw: ${wordsOf(cause)}`, cause)
    }
    cancel()
    unwatch()
    this.#inside = undefined
    if (this.#failed === undefined) this.#waiters.releaseUpTo(checkpoint.index)
  }

  async #snapshot(): Promise<Capture> {
    const source = this.#source
    const record = source?.view().machines.get(this.name)
    if (source === undefined || record === undefined) throw this.#stopped()
    // A new object gets no position here. It restores the first checkpoint, which another leader may write from another state.
    const index = this.#position?.index ?? record.id
    this.#inside = 'snapshot'
    try {
      return { index, pieces: await takeSnapshot(this.machine, this.#results, this.#clock, source.ended) }
    } catch (cause) {
      if (source.ended.aborted) throw this.#stopped()
      throw machineFailed(this.name, 'snapshot', `snapshot failed: ${wordsOf(cause)}; ${restartWords}`, { cause })
    } finally {
      this.#inside = undefined
      this.wake()
    }
  }

  #fail({ checkpoint }: Machine, step: 'decode' | 'restore', words: string, cause: unknown): void {
    const error = machineFailed(this.name, step, `${words}; this manager's copy has stopped: ${restartWords}`, { cause })
    this.#failed = { checkpoint: checkpoint?.id, error }
    this.#logger.error({ machine: this.name }, error.message)
  }

  #haltError({ why }: Extract<Step, { type: 'halt' }>): SkeinError {
    if (why === 'failed' && this.#failed !== undefined) return this.#failed.error
    const words = `machine ${this.name}: it was removed from the cluster; to begin anew, restart the managers with new objects`
    return new SkeinError('ERR_SKEIN_PRECONDITION', words, { what: 'machine' })
  }

  #late(timeoutMs: number): SkeinError {
    const why =
      this.#inside === undefined
        ? "this manager's copy is still behind the log; allow a longer deadlineMs"
        : `its ${this.#inside}() has not finished; allow a longer deadlineMs, or if it hangs, ${restartWords}`
    const words = `machine ${this.name}: after ${Math.round(timeoutMs)} ms, ${why}`
    return new SkeinError('ERR_SKEIN_TIMEOUT', words, { what: 'machine', timeoutMs })
  }

  #stopped(): SkeinError {
    return new SkeinError('ERR_SKEIN_STOPPED', `machine ${this.name}: this peer no longer runs as a manager`, { what: 'manager' })
  }
}
