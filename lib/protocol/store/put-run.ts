/**
 * Applies a run, a batch of key-value puts in the Raft log. The first entry holds all the data, but each put is applied by an
 * entry of its own, so that it has its own version and can be refused alone. A new leader may cut a run short, and a retry then
 * applies the rest. Deterministic.
 */

import { type NumberedId, numberedId } from '../../model/apps/put-run.js'
import type { CommandHead, CommandOutcome } from '../../model/command.js'
import { type ApplyResult, applyCommand, tryApplyOps } from './apply.js'
import { StoreDraft } from './draft.js'
import { requestsRetained } from './resources/request/rows.js'
import type { Tables } from './tables.js'

/** Unconditional puts in the namespace `default`. Their request ids are numbered consecutively, from `number`. */
export interface PutRun extends NumberedId, Pick<CommandHead, 'atMs' | 'by'> {
  /** For each put, a hash that tells a retry from another request with the same id. */
  readonly fingerprints: readonly number[]
  readonly keys: readonly string[]
  readonly values: readonly Uint8Array[]
}

/**
 * A run that is being applied. This state need not be in the tables, because a run's entries are encrypted as one batch, within
 * which no snapshot is taken.
 */
export class OpenPutRun {
  /** The outcomes of the puts applied so far. */
  readonly outcomes: CommandOutcome[] = []
  readonly #tables: Tables
  readonly #run: PutRun
  readonly #firstIndex: number
  /**
   * Whether one `request` row, which detects retries, will cover all puts so far. False for a retry, and after a rejection: each
   * put then has a row of its own.
   */
  #isShared: boolean

  constructor(tables: Tables, run: PutRun, firstIndex: number) {
    this.#tables = tables
    this.#run = run
    this.#firstIndex = firstIndex
    this.#isShared = !tables.knowsAnyRequest(run, run.keys.length)
  }

  get nextIndex(): number {
    return this.#firstIndex + this.outcomes.length
  }

  get isComplete(): boolean {
    return this.outcomes.length === this.#run.keys.length
  }

  applyNext(term: number): ApplyResult {
    const applied = this.#apply(this.outcomes.length, term)
    this.outcomes.push(applied.outcome)
    return applied
  }

  /** Remembers the puts so far. Call this once the run is complete or cut short, before anything else is applied. */
  close(): void {
    const [tables, { prefix, number, fingerprints }, { length, 0: outcome }] = [this.#tables, this.#run, this.outcomes]
    const isDue = this.#isShared
    this.#isShared = false
    if (!isDue || outcome === undefined) return
    const record = { id: numberedId(prefix, number), outcome, fingerprints: fingerprints.slice(0, length), isRun: true } as const
    tables.write({ kind: 'request', key: reserve(tables, length), record })
  }

  #apply(at: number, term: number): ApplyResult {
    const [tables, { prefix, number, atMs, by, fingerprints, keys, values }] = [this.#tables, this.#run]
    const ops = [{ op: 'kv.put', key: keys[at] as string, value: values[at] as Uint8Array }] as const
    if (this.#isShared) {
      tables.version = this.nextIndex
      const draft = new StoreDraft(tables, tables.version, this.#run, term)
      const outcome = tryApplyOps(draft, ops)
      if (outcome.ok) return { outcome, changes: draft.changes() }
      this.close()
    }
    const head = { requestId: numberedId(prefix, number + at), fingerprints: fingerprints.slice(at, at + 1), atMs, by }
    return applyCommand(tables, { ...head, ops }, this.nextIndex, term)
  }
}

/**
 * Reserves one position for each put in the ring buffer of recent requests, so that batching does not change how many puts it
 * remembers. Returns the last position, which is evicted last.
 */
function reserve(tables: Tables, count: number): number {
  const { counters } = tables
  const requests = counters.requests + count
  for (let each = counters.requests; each < requests; each++) {
    const key = each % requestsRetained
    if (tables.hasRequestAt(key)) tables.write({ kind: 'request', key, record: undefined })
  }
  tables.write({ kind: 'counters', key: '', record: { ...counters, requests } })
  return (requests - 1) % requestsRetained
}
