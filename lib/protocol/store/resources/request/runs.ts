/**
 * Finds the outcome of a retried write that was applied as part of a batch (a "run"). Its writes have request ids
 * with one prefix and consecutive numbers, and share one row in the store's table of recent requests.
 */

import { type NumberedId, readNumberedId } from '../../../../model/apps/numbered-id.js'
import type { CommandOutcome } from '../../../../model/command.js'

/** A recently applied command and its outcome. */
export interface AppliedRequest {
  readonly id: string
  readonly outcome: CommandOutcome
  /** Identify the request's method and target. See `CommandHead.fingerprints`. */
  readonly fingerprints?: readonly number[] | undefined
  /** The row stands for a run of writes with consecutive ids and versions, one for each fingerprint. */
  readonly isRun?: boolean | undefined
  /** The result of each write of a run, if they have results. */
  readonly results?: readonly number[] | undefined
}

export class RunIndex {
  /** By prefix, then by the number of the first write. */
  readonly #rows = new Map<string, Map<number, AppliedRequest>>()

  add(row: AppliedRequest): void {
    const first = readNumberedId(row.id)
    if (first === undefined) return
    this.#rows.set(first.prefix, (this.#rows.get(first.prefix) ?? new Map<number, AppliedRequest>()).set(first.number, row))
  }

  delete(row: AppliedRequest): void {
    const first = readNumberedId(row.id)
    const rows = first && this.#rows.get(first.prefix)
    if (first !== undefined && rows?.delete(first.number) && rows.size === 0) this.#rows.delete(first.prefix)
  }

  /** True if a stored run contains any of the `count` consecutive ids that start at this one. */
  overlap({ prefix, number }: NumberedId, count: number): boolean {
    for (const [first, { fingerprints = [] }] of this.#rows.get(prefix) ?? [])
      if (first < number + count && number < first + fingerprints.length) return true
    return false
  }

  /** The row that the write would have on its own. */
  find(id: string): AppliedRequest | undefined {
    const wanted = readNumberedId(id)
    if (wanted === undefined) return undefined
    for (const [first, { outcome, fingerprints = [], results }] of this.#rows.get(wanted.prefix) ?? []) {
      const at = wanted.number - first
      if (at < 0 || at >= fingerprints.length || !outcome.ok) continue
      const [version, result] = [outcome.version + at, results?.[at]]
      const own = result === undefined ? { ok: true as const, version } : { ok: true as const, version, result }
      return { id, outcome: own, fingerprints: fingerprints.slice(at, at + 1) }
    }
    return undefined
  }
}
