/**
 * Applies a run: small writes that are encoded and proposed to Raft as one command. The first entry holds all the data, but each
 * write is applied by an entry of its own, so that it has its own version or fencing token and can be refused alone. A new leader
 * may cut a run short, and a retry then applies the rest. Deterministic.
 */

import { type NumberedId, numberedId, numbersPerPrefix, readNumberedId } from '../../model/apps/numbered-id.js'
import type { CommandHead, CommandOutcome } from '../../model/command.js'
import { type ApplyResult, applyUnrecorded, recordOutcome, recordRun } from './apply.js'
import type { Op } from './command.js'
import type { Tables } from './tables.js'

/** What would be a command of its own outside a run. */
export interface RunWrite {
  readonly requestId: string
  readonly fingerprints: readonly number[]
  readonly ops: readonly Op[]
}

export interface WriteRun extends Pick<CommandHead, 'atMs' | 'wallMs' | 'by' | 'who'> {
  readonly writes: readonly RunWrite[]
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

/** Accepted writes with consecutive request ids, whose outcomes will share one `request` row. */
interface Stretch extends NumberedId {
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
    return this.outcomes.length === this.#run.writes.length
  }

  applyNext(term: number): ApplyResult {
    const applied = this.#apply(this.#run.writes[this.outcomes.length] as RunWrite, term)
    this.outcomes.push(applied.outcome)
    return applied
  }

  close(): void {
    if (this.#stretch === undefined) return
    const { prefix, number, outcome, fingerprints, results } = this.#stretch
    this.#stretch = undefined
    const id = numberedId(prefix, number)
    if (fingerprints.length === 1) recordOutcome(this.#tables, { requestId: id, fingerprints }, outcome)
    else recordRun(this.#tables, { id, outcome, fingerprints, isRun: true, results })
  }

  #apply(write: RunWrite, term: number): ApplyResult {
    const tables = this.#tables
    const { requestId, fingerprints, ops } = write
    // Any other id may repeat one of the stretch, which the tables do not show until it is closed.
    if (requestId !== this.#nextId) this.close()
    tables.version = this.nextIndex
    const known = tables.outcomeOf(requestId, fingerprints)
    if (known !== undefined) {
      this.close()
      return { outcome: known, changes: [] }
    }
    const { atMs, wallMs, by, who } = this.#run
    const applied = applyUnrecorded(tables, { requestId, atMs, wallMs, by, who, ops }, term)
    if (this.#addToStretch(write, applied.outcome)) return applied
    this.close()
    recordOutcome(tables, write, applied.outcome)
    return applied
  }

  /** The request id that would extend the stretch. */
  get #nextId(): string | undefined {
    if (this.#stretch === undefined) return undefined
    const number = this.#stretch.number + this.#stretch.fingerprints.length
    return number < numbersPerPrefix ? numberedId(this.#stretch.prefix, number) : undefined
  }

  /** False if the outcome needs a row of its own. */
  #addToStretch({ requestId, fingerprints }: RunWrite, outcome: CommandOutcome): boolean {
    if (!outcome.ok || fingerprints.length !== 1) return false
    const { result } = outcome
    if ((result === undefined) !== (this.#stretch?.results === undefined)) this.close()
    if (this.#stretch === undefined) {
      const first = readNumberedId(requestId)
      if (first === undefined) return false
      this.#stretch = { ...first, outcome, fingerprints: [], results: result === undefined ? undefined : [] }
    }
    this.#stretch.fingerprints.push(fingerprints[0] as number)
    if (result !== undefined) this.#stretch.results?.push(result)
    return true
  }
}
