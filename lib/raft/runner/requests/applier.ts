import { assert } from '../../../base/assert.js'
import type { Clock } from '../../../base/clock.js'
import type { AnySnapshot } from '../../../base/machines/snapshot-chunks.js'
import { notifyListener } from '../../../base/user-code.js'
import { type ConfState, type Entry, entrySizeBytes, isConfChange, type Message } from '../../core/index.js'
import { applyTo, type StateMachine } from '../state-machine.js'
import { type Summary, SummaryCollector } from '../summary.js'

export interface ApplierHooks {
  /** A command was applied, and the state machine returned `result`. */
  command(entry: Entry, result: unknown): void
  /** An entry without data: the first of a term, or a conf change that was refused. */
  empty(entry: Entry): void
  /** Applies a configuration change and returns the resulting configuration. */
  conf(entry: Entry): ConfState
  /** Delivers responses once their entries are applied. */
  respond(responses: readonly Message[]): void
}

/**
 * Applies committed Raft entries to the state machine, in order and exactly once, on every member. Works in time slices so that
 * heartbeats are not delayed.
 */
export class Applier {
  readonly #machine: StateMachine<AnySnapshot>
  readonly #clock: Clock
  readonly #hooks: ApplierHooks
  readonly #queue: Message[] = []
  /** Entries of the queue's head that are done. */
  #done = 0
  /** The machine already contains the entries up to this index, so they are not applied again. */
  #machineIndex: number
  /** Index of the snapshot being installed. Queued entries precede it, so they wait and are then skipped. */
  #restoringTo = 0
  #appliedIndex: number
  #appliedTerm: number
  #conf: ConfState
  #notifiedIndex: number
  /** Set while the machine captures a snapshot asynchronously. */
  isPaused = false
  /** Bytes of all entries applied since the runner was opened. */
  appliedBytes = 0
  appliedEntries = 0
  readonly #applySeconds = new SummaryCollector()

  constructor(
    machine: StateMachine<AnySnapshot>,
    clock: Clock,
    start: { readonly index: number; readonly term: number; readonly conf: ConfState },
    hooks: ApplierHooks,
  ) {
    this.#machine = machine
    this.#clock = clock
    this.#hooks = hooks
    this.#machineIndex = machine.appliedIndex
    this.#appliedIndex = start.index
    this.#appliedTerm = start.term
    this.#conf = start.conf
    this.#notifiedIndex = start.index
  }

  get appliedIndex(): number {
    return this.#appliedIndex
  }

  get appliedTerm(): number {
    return this.#appliedTerm
  }

  /** The configuration in force after the last applied entry. */
  get conf(): ConfState {
    return this.#conf
  }

  /** False while the machine is ahead of the log, or about to be replaced: its state is not that of `appliedIndex` then. */
  get canSnapshot(): boolean {
    return this.#appliedIndex >= this.#machineIndex && this.#restoringTo <= this.#appliedIndex
  }

  /** Duration of each time slice that applied entries. */
  get applySeconds(): Summary {
    return this.#applySeconds.summary
  }

  push(message: Message): void {
    this.#queue.push(message)
  }

  /** Applies until `untilMs` on the clock; true if there is more. */
  run(untilMs: number): boolean {
    if (this.isPaused || this.#restoringTo > this.#appliedIndex || this.#queue.length === 0) return false
    const beganAtMs = this.#clock.now()
    const hasMore = this.#runSlice(untilMs)
    this.#applySeconds.add((this.#clock.now() - beganAtMs) / 1_000)
    return hasMore
  }

  #runSlice(untilMs: number): boolean {
    for (let count = 0; this.#queue.length > 0;) {
      const head = this.#queue[0] as Message
      while (this.#done < head.entries.length) {
        // Check the time after every entry, because a single command may change thousands of rows.
        if (count++ > 0 && this.#clock.now() >= untilMs) {
          this.#notify()
          return true
        }
        this.#apply(head.entries[this.#done++] as Entry)
      }
      this.#queue.shift()
      this.#done = 0
      this.#notify()
      this.#hooks.respond(head.responses)
    }
    return false
  }

  /** Pauses applying until the snapshot that the core accepted is durable and restored. */
  restoring(index: number): void {
    this.#restoringTo = index
  }

  /** The machine was replaced by the state at this index. */
  restored(index: number, term: number, conf: ConfState): void {
    assert(index > this.#appliedIndex, 'a snapshot is installed only over an older state')
    this.#appliedIndex = index
    this.#appliedTerm = term
    this.#conf = conf
    this.#machineIndex = index
    this.#notifiedIndex = index
  }

  #apply(entry: Entry): void {
    if (entry.index <= this.#appliedIndex) return // overtaken by a snapshot
    assert(entry.index === this.#appliedIndex + 1, 'entries are applied without a gap')
    this.#appliedIndex = entry.index
    this.#appliedTerm = entry.term
    this.appliedEntries++
    this.appliedBytes += entrySizeBytes(entry)
    if (isConfChange(entry)) {
      this.#conf = this.#hooks.conf(entry)
    } else if (entry.data.length === 0) {
      this.#hooks.empty(entry)
    } else if (entry.index > this.#machineIndex) {
      this.#hooks.command(entry, applyTo(this.#machine, entry.data, { index: entry.index, term: entry.term }))
    }
  }

  #notify(): void {
    if (this.#notifiedIndex === this.#appliedIndex) return
    this.#notifiedIndex = this.#appliedIndex
    if (this.#appliedIndex >= this.#machineIndex)
      notifyListener('stateMachine.applied', () => this.#machine.applied(this.#appliedIndex))
  }
}
