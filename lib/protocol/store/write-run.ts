/**
 * Applies a run: small writes that are encoded and proposed to Raft as one command. The first entry holds all the data, but each
 * write is applied by an entry of its own, so that it has its own version or fencing token and can be refused alone. A new leader
 * may cut a run short, and a retry then applies the rest. Deterministic.
 */

import { type NumberedId, numberedId, numbersPerPrefix, readNumberedId } from '../../model/apps/numbered-id.js'
import type { CommandHead, CommandOutcome } from '../../model/command.js'
import { type ApplyResult, applyCommand, applyUnrecorded, recordOutcome, recordRun } from './apply.js'
import type { Op } from './command.js'
import type { Tables } from './tables.js'

/** What would be a command of its own outside a run. */
export interface RunWrite {
  readonly fingerprints: readonly number[]
  readonly ops: readonly Op[]
}

export type RequestedWrite = RunWrite & Pick<CommandHead, 'requestId'>

/** One write, or several whose request ids are numbered consecutively. */
export interface Series {
  /** That of the first write. */
  readonly requestId: string
  readonly writes: readonly RunWrite[]
}

export interface WriteRun extends Pick<CommandHead, 'atMs' | 'wallMs' | 'by' | 'who'> {
  readonly series: readonly Series[]
}

/** Groups the writes by their request ids, and keeps their order. */
export function seriesOf(writes: readonly RequestedWrite[]): readonly Series[] {
  const series: Series[] = []
  for (let from = 0, to = 1; from < writes.length; from = to++) {
    const { requestId } = writes[from] as RequestedWrite
    const first = readNumberedId(requestId)
    const end = first === undefined ? to : from + numbersPerPrefix - first.number
    while (first !== undefined && to < end && writes[to]?.requestId === numberedId(first.prefix, first.number + to - from)) to++
    series.push({ requestId, writes: writes.slice(from, to) })
  }
  return series
}

/**
 * A run that is being applied. This state need not be in the tables, because a run's entries are encrypted as one batch, within
 * which no snapshot is taken.
 */
export interface OpenRun {
  /** The outcomes of the writes applied so far. */
  readonly outcomes: readonly CommandOutcome[]
  readonly nextIndex: number
  readonly isComplete: boolean
  applyNext(term: number): ApplyResult
  /** Records the outcomes so far. Call this once the run is complete or cut short, before anything else is applied. */
  close(): void
}

/** Consecutive accepted writes of a series, whose outcomes will share one `request` row. */
interface Stretch {
  readonly id: string
  readonly outcome: CommandOutcome
  readonly fingerprints: number[]
  /** Either every write of a stretch has a result, or none has. */
  readonly results: number[] | undefined
}

export class OpenWriteRun implements OpenRun {
  readonly outcomes: CommandOutcome[] = []
  readonly #tables: Tables
  readonly #run: WriteRun
  readonly #firstIndex: number
  /** The position of the next write: its series, and its place in that. */
  #seriesAt = 0
  #writeAt = 0
  /** The first id of the current series, if it is numbered. */
  #first: NumberedId | undefined
  /** No write of the current series is a retry, so none needs to be looked up. */
  #isNew = false
  #stretch: Stretch | undefined

  constructor(tables: Tables, run: WriteRun, firstIndex: number) {
    this.#tables = tables
    this.#run = run
    this.#firstIndex = firstIndex
  }

  get nextIndex(): number {
    return this.#firstIndex + this.outcomes.length
  }

  get isComplete(): boolean {
    return this.#seriesAt === this.#run.series.length
  }

  applyNext(term: number): ApplyResult {
    const { requestId, writes } = this.#series
    if (this.#writeAt === 0) {
      this.#first = readNumberedId(requestId)
      this.#isNew = this.#first !== undefined && writes.length > 1 && !this.#tables.knowsAnyRequest(this.#first, writes.length)
    }
    const applied = this.#apply(writes[this.#writeAt] as RunWrite, term)
    this.outcomes.push(applied.outcome)
    if (++this.#writeAt < writes.length) return applied
    this.close()
    this.#seriesAt++
    this.#writeAt = 0
    return applied
  }

  close(): void {
    if (this.#stretch !== undefined) recordRun(this.#tables, { ...this.#stretch, isRun: true })
    this.#stretch = undefined
  }

  get #series(): Series {
    return this.#run.series[this.#seriesAt] as Series
  }

  get #requestId(): string {
    return this.#first === undefined ? this.#series.requestId : numberedId(this.#first.prefix, this.#first.number + this.#writeAt)
  }

  #apply({ fingerprints, ops }: RunWrite, term: number): ApplyResult {
    const [tables, { atMs, wallMs, by, who }] = [this.#tables, this.#run]
    if (!this.#isNew)
      return applyCommand(tables, { requestId: this.#requestId, fingerprints, atMs, wallMs, by, who, ops }, this.nextIndex, term)
    tables.version = this.nextIndex
    const applied = applyUnrecorded(tables, { atMs, wallMs, by, who, ops }, term)
    const { outcome } = applied
    if (outcome.ok && fingerprints.length === 1) this.#addToStretch(fingerprints[0] as number, outcome)
    else {
      this.close()
      recordOutcome(tables, { requestId: this.#requestId, fingerprints }, outcome)
    }
    return applied
  }

  #addToStretch(fingerprint: number, outcome: Extract<CommandOutcome, { ok: true }>): void {
    const { result } = outcome
    if ((result === undefined) !== (this.#stretch?.results === undefined)) this.close()
    this.#stretch ??= { id: this.#requestId, outcome, fingerprints: [], results: result === undefined ? undefined : [] }
    this.#stretch.fingerprints.push(fingerprint)
    if (result !== undefined) this.#stretch.results?.push(result)
  }
}
