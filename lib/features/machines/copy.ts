/**
 * One manager's replica (a "copy") of an app's state machine. The cluster state (the "tables") holds a checkpoint of the machine
 * and the commands since then (the "tail"). The replica restores the checkpoint into the app's object, applies the tail, and
 * compares a digest of its results with the stored one to detect divergence.
 *
 * It runs outside Raft's apply step, so that the app's code cannot damage the cluster state.
 */
import { whenAborted } from '../../base/async/abort.js'
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { checkDecoded, unreadSnapshot } from '../../base/machines/checks.js'
import { setImmediate } from '../../base/timers.js'
import { type MachineDigest, type MachineRecord, plainName } from '../../model/apps/machine.js'
import type { AnyMachine } from '../../protocol/contract/apps/machines.js'
import type { StoreView } from '../../protocol/store/view.js'
import { CatchUp } from './catch-up.js'
import { versionOf } from './codec-version.js'
import { MachineDigests } from './digests.js'
import { machineFailed, thrownMessage } from './failure.js'
import { type MachineCopyState, type MachineCopyStep, nextStep } from './next-step.js'
import { ownBytes } from './plain-data.js'
import { divergedError, outdatedError, unreplayableError } from './replay-errors.js'
import { type MachineResult, MachineResults, resultOf } from './results.js'
import { restoreSnapshot, sliceMs, takeSnapshot } from './snapshots.js'
import { Waiters, type WaitLimits } from './waiters.js'

/** Access to the cluster state, for as long as this peer remains a manager. */
export interface MachineSource {
  view(): Pick<StoreView, 'machines' | 'version'>
  /** Aborts when the peer stops being a manager. */
  readonly ended: AbortSignal
  confirm(wait: WaitLimits): Promise<void>
  /** Requests a checkpoint from the version of the code that applied the tail. `none`: no running manager has that version. */
  refresh?(name: string): Promise<'done' | 'none'>
}

/** What the leader needs to know of a copy, to choose the one that serves. */
export interface CopyReport {
  /**
   * `waiting`: it needs a checkpoint from older code, or because it has diverged. `restoring`: a restore is taking so long that
   * another replica should serve.
   */
  readonly state: 'working' | 'restoring' | 'waiting' | 'stopped'
  /** 0 for code without a version. */
  readonly version: number
  /** Its peer is stopping. The copy still answers queries and writes checkpoints. */
  readonly isClosing: boolean
  /** Why the copy has stopped, differs or cannot take a snapshot. */
  readonly fault?: string
}

/** The state at a log index, in the pieces of a checkpoint. */
export interface CapturedState {
  readonly index: number
  readonly pieces: readonly Uint8Array[]
}

/** A `restore` that takes longer is logged. It is not abandoned, because it may still change the object. */
const slowRestoreMs = 10_000
/** Calls wait this long for a `restore`, and then go to another manager. */
export const briefRestoreMs = 500
const confirmMs = 5_000
/** A copy that differs or has stopped repeats its log line at most this often. */
const repeatMs = 60_000
const restartHint = 'correct the machine, then restart this peer'

export class MachineCopy {
  readonly name: string
  readonly machine: AnyMachine
  /** 0 for code without a version. */
  readonly version: number
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #waiters: Waiters
  #source: MachineSource | undefined
  #position: MachineCopyState['position']
  #failed: (NonNullable<MachineCopyState['failed']> & { readonly error: SkeinError }) | undefined
  #results = new MachineResults()
  /** The asynchronous method of the app that is running. No command is applied meanwhile. */
  #runningMethod: 'snapshot' | 'restore' | undefined
  #restoreBeganMs = 0
  #isAwake = false
  /** True if this replica may replay commands that unversioned code applied, because no manager runs that code any more. */
  #mayAdopt = false
  /** Why the last request for a checkpoint failed. */
  #checkpointFailure: string | undefined
  readonly #catchUp: CatchUp
  #digests = new MachineDigests(Number.POSITIVE_INFINITY)
  #compared: MachineDigest | undefined
  #diverged: MachineCopyState['diverged']
  /** The first difference since the last `restore`. */
  #difference: SkeinError | undefined
  /** When each kind of error was last logged. */
  readonly #loggedMs = new Map<string, number>()

  constructor(name: string, machine: AnyMachine, { clock, logger }: { clock: Clock; logger: Logger }) {
    this.name = name
    this.machine = machine
    this.#clock = clock
    this.#logger = logger
    this.version = versionOf(machine.codec) ?? 0
    this.#waiters = new Waiters(clock)
    this.#catchUp = new CatchUp({
      clock,
      isNeeded: () => this.state === 'waiting',
      hasCallers: () => !this.#waiters.isEmpty,
      confirm: async () => await this.#source?.confirm({ deadlineMs: confirmMs }),
      refresh: async () => (await this.#source?.refresh?.(name)) ?? 'none',
      onRejected: (error) => this.#noCheckpoint(error),
    })
  }

  get state(): CopyReport['state'] {
    if (this.#source === undefined) return 'stopped'
    if (this.#runningMethod === 'restore' && this.#clock.now() - this.#restoreBeganMs >= briefRestoreMs) return 'restoring'
    const { type } = this.#nextStep(this.#source)
    return type === 'halt' ? 'stopped' : type === 'wait' ? 'waiting' : 'working'
  }

  /** Why this copy has stopped, or how it differs. */
  get fault(): string | undefined {
    const step = this.#source && this.#nextStep(this.#source)
    if (step?.type === 'wait') return this.#checkpointFailure ?? this.#difference?.message
    return (step?.type === 'halt' ? this.#haltError(step) : this.#difference)?.message
  }

  /** True if this replica's code has the version that currently applies the machine's commands. */
  get isCurrent(): boolean {
    const record = this.#record
    return record === undefined || (record.version ?? 0) === this.version
  }

  get #isSound(): boolean {
    return this.#failed === undefined && this.#diverged?.isTolerated !== false
  }

  get #record(): MachineRecord | undefined {
    return this.#source?.view().machines.get(this.name)
  }

  /** @throws what the app's codec throws */
  decode({ data, version }: { readonly data: Uint8Array; readonly version?: number | undefined }): unknown {
    const { codec } = this.machine
    // A library's `decode` may take options as its second argument.
    return checkDecoded(version === undefined ? codec.decode(ownBytes(data)) : codec.decode(ownBytes(data), version))
  }

  /**
   * The next digest to store, if one is needed. It covers the commands since the checkpoint, and those that no digest has
   * covered.
   */
  nextDigest(): Omit<MachineDigest, 'by'> | undefined {
    const [record, to] = [this.#record, this.#position?.index]
    if (record?.checkpoint === undefined || to === undefined || !this.#isSound) return undefined
    const { digest, checkpoint } = record
    const from = Math.max(this.#digests.fromIndex, Math.min(checkpoint.index, digest?.to ?? 0))
    const isKnown = digest !== undefined && (digest.to > to || (digest.to === to && digest.from >= from))
    const value = from < to && !isKnown ? this.#digests.between(from, to) : undefined
    return value === undefined ? undefined : { from, to, value }
  }

  /**
   * Follows the source until the peer stops being a manager. The app's object keeps its state, and resumes from there after
   * another promotion.
   */
  follow(source: MachineSource): void {
    this.#source = source
    whenAborted(source.ended, () => {
      this.#source = undefined
      this.#waiters.failAll(this.#stoppedError())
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
    return this.#record?.lastIndex ?? 0
  }

  resultAt(index: number): MachineResult | undefined {
    return this.#results.get(index)
  }

  /**
   * Runs `action` between two commands, once the app's object is in a valid state that includes the command at `index`.
   * @throws {SkeinError} ERR_SKEIN_MACHINE_FAILED, ERR_SKEIN_PRECONDITION (removed), ERR_SKEIN_TIMEOUT, ERR_SKEIN_ABORTED,
   * ERR_SKEIN_STOPPED, or what `action` throws
   */
  async at<T>(index: number, action: () => T, wait: WaitLimits): Promise<T> {
    if (this.#source === undefined) throw this.#stoppedError()
    const step = this.#runningMethod === 'restore' ? undefined : this.#nextStep(this.#source)
    if (step?.type === 'halt') throw this.#haltError(step)
    if (step !== undefined && step.type !== 'restore' && step.index >= index) return action()
    if (step?.type === 'wait') this.wake()
    return await this.#waiters.wait(index, action, wait, () => this.#timeoutError(wait.deadlineMs))
  }

  /**
   * Takes a snapshot that includes every command now in the tables. One call at a time.
   * @throws {SkeinError} as `at`
   */
  async capture(wait: WaitLimits): Promise<CapturedState> {
    return await this.at(this.lastIndex, () => this.#snapshot(), wait)
  }

  async #run(): Promise<void> {
    for (;;) {
      await setImmediate()
      const source = this.#source
      if (source === undefined || this.#runningMethod !== undefined) break
      this.#compare(this.#record)
      const step = this.#nextStep(source)
      if (step.type === 'restore') await this.#restore(source, step)
      else if (step.type === 'apply') this.#applySlice(source, step)
      else {
        if (step.type === 'halt') this.#waiters.failAll(this.#haltError(step))
        else this.#waiters.releaseUpTo(step.index)
        if (step.type === 'wait') this.#catchUp.request(source.ended)
        break
      }
    }
    this.#isAwake = false
  }

  /**
   * `restore` the checkpoint, `apply` the tail, `rest` when up to date, `wait` for a checkpoint from the older code that applied
   * the tail or from a replica that has not diverged, or `halt` because the replica has failed, is outdated or was removed.
   */
  #nextStep(source: MachineSource): MachineCopyStep {
    const { machines, version } = source.view()
    const state = {
      position: this.#position,
      failed: this.#failed,
      diverged: this.#diverged,
      version: this.version,
      mayAdopt: this.#mayAdopt,
    }
    return nextStep(state, machines.get(this.name), version)
  }

  #applySlice(source: MachineSource, { record, index: from }: Extract<MachineCopyStep, { type: 'apply' }>): void {
    const untilMs = this.#clock.now() + sliceMs
    for (const stored of source.view().machines.commandsAfter(record, from)) {
      const { index, term, version } = stored
      let command: unknown
      try {
        command = this.decode(stored)
      } catch (cause) {
        // The leader decoded this command before it wrote it. Skipping it would make this copy differ from the others.
        this.#fail(record, 'decode', `codec.decode threw for the command at index ${index}: ${thrownMessage(cause)}`, cause)
        return
      }
      const at = version === undefined ? { index, term } : { index, term, version }
      const result = resultOf('apply', () => this.machine.apply(command, at))
      this.#digests.add(index, result)
      this.#results.add(index, result)
      this.#position = { id: record.id, index }
      if (index === record.digest?.to) this.#compare(record)
      if (!this.#isSound) return
      this.#waiters.releaseAt(index)
      if (this.#runningMethod !== undefined || this.#clock.now() >= untilMs) return
    }
  }

  /** Compares this copy's results with the record's digest, once the copy has applied its commands. */
  #compare(record: MachineRecord | undefined): void {
    if (record?.checkpoint === undefined || record.id !== this.#position?.id || !this.#isSound) return
    const { digest, checkpoint } = record
    this.#digests.forgetUpTo(Math.min(checkpoint.index, digest?.from ?? checkpoint.index))
    if (digest === undefined || digest === this.#compared || digest.to > this.#position.index) return
    this.#compared = digest
    const own = this.#digests.between(digest.from, digest.to)
    if (own === undefined || own === digest.value) return
    const error = divergedError(this.name, digest, this.version)
    this.#diverged = { to: digest.to, isTolerated: false }
    this.#difference ??= error
    this.#log('differs', error)
  }

  /** @param error Undefined if no running manager has a sound replica of the code that applied the tail. */
  #noCheckpoint(error: unknown): void {
    const record = this.#record
    if (record === undefined || this.state !== 'waiting') return
    if (error === undefined && this.#diverged?.isTolerated === false) {
      this.#noBetterReplica(record, this.#diverged.to)
      return
    }
    if (error === undefined && record.version === undefined) {
      this.#mayAdopt = true
      this.wake()
      return
    }
    const failure = error ?? unreplayableError(record, this.version)
    this.#checkpointFailure = thrownMessage(failure)
    this.#log('waits', failure)
    this.#waiters.failAll(failure)
  }

  /**
   * Without a version, results may differ harmlessly or after any deploy, which must not stop every replica. The checkpoint then
   * gives them all one state. A version promises equal results, so that replica stops until the old code is back.
   */
  #noBetterReplica({ checkpoint }: MachineRecord, to: number): void {
    if (this.version > 0 && this.#difference !== undefined) this.#failed = { checkpoint: checkpoint?.id, error: this.#difference }
    else {
      this.#diverged = { to, isTolerated: true }
      this.#source?.refresh?.(this.name).catch(() => undefined) // the next regular checkpoint has the same effect
    }
    this.wake()
  }

  #log(kind: string, error: unknown): void {
    const nowMs = this.#clock.now()
    if (nowMs - (this.#loggedMs.get(kind) ?? Number.NEGATIVE_INFINITY) < repeatMs) return
    this.#loggedMs.set(kind, nowMs)
    this.#logger.error({ machine: this.name }, thrownMessage(error))
  }

  async #restore(source: MachineSource, { record, checkpoint }: Extract<MachineCopyStep, { type: 'restore' }>): Promise<void> {
    this.#runningMethod = 'restore'
    this.#restoreBeganMs = this.#clock.now()
    const cancel = this.#clock.after(slowRestoreMs, () =>
      this.#logger.warn({ machine: this.name }, this.#timeoutError(slowRestoreMs).message),
    )
    const unwatch = whenAborted(source.ended, cancel)
    try {
      const pieces = source.view().machines.pieces(this.name, checkpoint)
      const { results, isUnread } = await restoreSnapshot(this.machine, pieces, this.#clock, checkpoint.version)
      // `record.id` is the log index at which the machine was created, so a later checkpoint includes commands.
      if (isUnread && checkpoint.index > record.id)
        throw new Error('it returned without reading its snapshot; read the chunks with `for await`')
      if (isUnread) this.#log('unread', machineFailed(this.name, 'restore', unreadSnapshot))
      this.#results = results
      this.#digests = new MachineDigests(checkpoint.index)
      this.#position = { id: record.id, index: checkpoint.index }
      this.#failed = this.#diverged = this.#difference = this.#checkpointFailure = undefined
    } catch (cause) {
      this.#fail(record, 'restore', `restore threw: ${thrownMessage(cause)}`, cause)
    }
    cancel()
    unwatch()
    this.#runningMethod = undefined
    if (this.#failed === undefined) this.#waiters.releaseUpTo(checkpoint.index)
  }

  async #snapshot(): Promise<CapturedState> {
    const source = this.#source
    const record = source?.view().machines.get(this.name)
    if (source === undefined || record === undefined) throw this.#stoppedError()
    // A new object gets no position here. It restores the first checkpoint, which another leader may write from another state.
    const index = this.#position?.index ?? record.id
    this.#runningMethod = 'snapshot'
    try {
      return { index, pieces: await takeSnapshot(this.machine, this.#results, this.#clock, source.ended) }
    } catch (cause) {
      if (source.ended.aborted) throw this.#stoppedError()
      throw machineFailed(this.name, 'snapshot', `snapshot failed: ${thrownMessage(cause)}; ${restartHint}`, { cause })
    } finally {
      this.#runningMethod = undefined
      this.wake()
    }
  }

  #fail({ checkpoint }: MachineRecord, step: 'decode' | 'restore', message: string, cause: unknown): void {
    const error = machineFailed(this.name, step, `${message}; this manager's replica has stopped: ${restartHint}`, { cause })
    this.#failed = { checkpoint: checkpoint?.id, error }
    this.#logger.error({ machine: this.name }, error.message)
  }

  #haltError({ reason }: Extract<MachineCopyStep, { type: 'halt' }>): SkeinError {
    const failure = this.#failed?.error ?? this.#difference
    if (reason === 'failed' && failure !== undefined) return failure
    const record = this.#record
    if (reason === 'outdated' && record !== undefined) {
      const error = outdatedError(record, this.version)
      this.#log(reason, error)
      return error
    }
    const message = `machine ${plainName(this.name)}: it was removed from the cluster; to begin anew, restart the managers with new objects`
    return new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'machine', reason: 'machine-unavailable' })
  }

  #timeoutError(timeoutMs: number): SkeinError {
    const reason =
      this.state === 'waiting'
        ? "this manager's replica still waits for a checkpoint from another manager; allow a longer deadlineMs"
        : this.#runningMethod === undefined
          ? "this manager's replica is still behind the log; allow a longer deadlineMs"
          : `its ${this.#runningMethod}() has not finished; allow a longer deadlineMs, or if it hangs, ${restartHint}`
    const message = `machine ${plainName(this.name)}: after ${Math.round(timeoutMs)} ms, ${reason}`
    return new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: 'machine', timeoutMs })
  }

  #stoppedError(): SkeinError {
    return new SkeinError('ERR_SKEIN_STOPPED', `machine ${plainName(this.name)}: this peer no longer runs as a manager`, {
      what: 'manager',
    })
  }
}
