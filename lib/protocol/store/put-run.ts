/**
 * Applies a run of plain puts, as a leader of 0.10.0 writes it. Later leaders write the runs of `write-run`. The two record their
 * outcomes differently, and old entries must apply as they did. Deterministic.
 */

import { type NumberedId, numberedId } from '../../model/apps/numbered-id.js'
import type { CommandHead, CommandOutcome } from '../../model/command.js'
import { type ApplyResult, applyCommand, recordRun, tryApplyOps } from './apply.js'
import { StoreDraft } from './draft.js'
import type { Tables } from './tables.js'
import type { OpenRun } from './write-run.js'

/** Unconditional puts in the namespace `default`. Their request ids are numbered consecutively, from `number`. */
export interface PutRun extends NumberedId, Pick<CommandHead, 'atMs' | 'by'> {
  /** For each put, a hash that tells a retry from another request with the same id. */
  readonly fingerprints: readonly number[]
  readonly keys: readonly string[]
  readonly values: readonly Uint8Array[]
}

export class OpenPutRun implements OpenRun {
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

  close(): void {
    const [tables, { prefix, number, fingerprints }, { length, 0: outcome }] = [this.#tables, this.#run, this.outcomes]
    const isDue = this.#isShared
    this.#isShared = false
    if (!isDue || outcome === undefined) return
    recordRun(tables, { id: numberedId(prefix, number), outcome, fingerprints: fingerprints.slice(0, length), isRun: true })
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
