/**
 * Writes checkpoints of an app's state machines to the Raft log, in pieces. A checkpoint is a snapshot of a manager's replica
 * (its "copy"), and replaces the tail: the commands stored since the previous one. Proposals trigger it, so an idle leader does
 * nothing.
 */
import { nanoid } from 'nanoid'
import type { Clock } from '../../../base/clock.js'
import { isSkeinError, messageOf, SkeinError } from '../../../base/errors.js'
import type { Logger } from '../../../base/logger.js'
import { isCheckpointDue, plainName } from '../../../model/apps/machine.js'
import type { MachineOp } from '../../../protocol/store/resources/machine/ops.js'
import type { AcceptedOutcome, Store, SubmitOptions } from '../../../protocol/store/store.js'
import type { MachineCopy } from '../index.js'

export interface CheckpointDeps {
  readonly store: Pick<Store, 'view'>
  readonly clock: Clock
  readonly logger: Logger
  /** Writes through the leader, and resolves once this manager's tables include the write. */
  submit(ops: readonly MachineOp[], options: SubmitOptions): Promise<AcceptedOutcome>
  /** Asks the leader for a checkpoint by any copy that can take one. */
  refresh(name: string): Promise<unknown>
  /** Aborts when this manager's role changes. */
  term(): AbortSignal
}

interface Failure {
  readonly message: string
  readonly againAtMs: number
}

/** How long a checkpoint waits for the copy to catch up. */
const catchUpMs = 60_000
/** More pieces in flight would delay the cluster's other writes. With fewer, large commands would fill the tail meanwhile. */
const piecesAtOnce = 4
/** The backoff after the app's snapshot has failed: at least this many milliseconds, or this multiple of the attempt's duration. */
const [againMsMin, againFactor] = [1_000, 10]

export class Checkpoints {
  readonly #deps: CheckpointDeps
  readonly #writing = new Map<string, Promise<void>>()
  readonly #opening = new Map<string, Promise<void>>()
  readonly #failures = new Map<string, Failure>()

  constructor(deps: CheckpointDeps) {
    this.#deps = deps
  }

  /** Why the app's last snapshot failed. */
  failureOf(name: string): string | undefined {
    return this.#failures.get(name)?.message
  }

  /**
   * Tries to give a new machine its record and a checkpoint of its initial state. Returns undefined once it has both.
   * Concurrent proposals share one attempt, so they continue in their order of arrival.
   */
  open(copy: MachineCopy): Promise<void> | undefined {
    const { name } = copy
    if (!this.#opening.has(name) && this.#deps.store.view().machines.get(name)?.checkpoint === undefined) {
      const opening = this.#open(copy).finally(() => this.#opening.delete(name))
      this.#opening.set(name, opening)
    }
    return this.#opening.get(name)
  }

  /** Starts a checkpoint if one is due, and returns the write in progress. That promise never rejects. */
  check(copy: MachineCopy): Promise<void> | undefined {
    const { store } = this.#deps
    const { name } = copy
    const record = store.view().machines.get(name)
    if (record === undefined || this.#writing.has(name)) return this.#writing.get(name)
    const isDue = copy.isCurrent && (record.checkpoint === undefined || isCheckpointDue(record))
    if (!isDue || this.#isBackingOff(name)) return undefined
    return this.#start(copy).then(() => this.#delegateAfterFailure(name))
  }

  /** Resolves once a checkpoint includes the commands from before the call, or was abandoned. @throws ERR_SKEIN_MACHINE_FAILED */
  async flush(copy: MachineCopy): Promise<void> {
    const { name, lastIndex } = copy
    const isDone = (): boolean => (this.#deps.store.view().machines.get(name)?.checkpoint?.index ?? 0) >= lastIndex
    await this.#writing.get(name)
    if (!isDone() && !this.#isBackingOff(name)) await (this.#writing.get(name) ?? this.#start(copy))
    const reason = isDone() ? undefined : this.failureOf(name)
    if (reason !== undefined)
      throw new SkeinError('ERR_SKEIN_MACHINE_FAILED', reason, { machine: plainName(name), step: 'snapshot' })
  }

  #isBackingOff(name: string): boolean {
    return this.#deps.clock.now() < (this.#failures.get(name)?.againAtMs ?? Number.NEGATIVE_INFINITY)
  }

  /** If the app's snapshot has just failed here, another manager takes it. Never rejects. */
  async #delegateAfterFailure(name: string): Promise<void> {
    if (this.#isBackingOff(name)) await this.#deps.refresh(name).catch(() => undefined) // each copy logs its own failure
  }

  #start(copy: MachineCopy): Promise<void> {
    const writing = this.#attempt(copy).finally(() => this.#writing.delete(copy.name))
    this.#writing.set(copy.name, writing)
    return writing
  }

  async #open(copy: MachineCopy): Promise<void> {
    const { store, submit } = this.#deps
    const { name } = copy
    if (store.view().machines.get(name) === undefined) {
      this.#failures.delete(name) // it was of a removed namesake
      await submit([{ op: 'machine.open', name, ...versionOf(copy) }], { by: 'leader' })
    }
    await this.check(copy)
  }

  async #attempt(copy: MachineCopy): Promise<void> {
    const { clock, logger } = this.#deps
    const { name } = copy
    const beganMs = clock.now()
    try {
      await this.#write(copy)
      this.#failures.delete(name)
    } catch (error) {
      const message = messageOf(error)
      if (!isSkeinError(error, 'ERR_SKEIN_MACHINE_FAILED')) return logger.debug({ error: message }, 'a checkpoint was abandoned')
      const againAtMs = clock.now() + Math.max(againMsMin, againFactor * (clock.now() - beganMs))
      this.#failures.set(name, { message, againAtMs })
      logger.error({ machine: name }, message)
    }
  }

  async #write(copy: MachineCopy): Promise<void> {
    const { submit, term } = this.#deps
    const { name } = copy
    const signal = term()
    const checkpoint = nanoid(12)
    const { index, pieces } = await copy.capture({ deadlineMs: catchUpMs, signal })
    const sent: Promise<unknown>[] = []
    for (const [number, data] of pieces.entries()) {
      const ops: MachineOp[] = [{ op: 'machine.piece', name, checkpoint, index, number, data }]
      // `machine.switch` makes the completed checkpoint the current one.
      if (number === pieces.length - 1)
        ops.push({ op: 'machine.switch', name, checkpoint, pieces: pieces.length, ...versionOf(copy) })
      sent.push(submit(ops, { by: 'leader', signal }))
      if (sent.length === piecesAtOnce || number === pieces.length - 1) await Promise.all(sent.splice(0))
    }
  }
}

function versionOf({ version }: MachineCopy): { readonly version?: number } {
  return version === 0 ? {} : { version }
}
