/**
 * Estimates other nodes' wall clock offsets from the timestamps in their load rows, the load reports that each node gossips. A
 * row's `count` is its sequence number. Does no I/O.
 */
import type { LoadRow } from '../../protocol/contract/peers/worker-rows.js'

interface Estimate {
  readonly count: number
  readonly aheadMs: number
  /** The offset estimated from the previous row. */
  readonly beforeMs: number | undefined
}

/**
 * A first row that appears older than this is ignored: another manager may have held it for a long time. A fresh row arrives in a
 * fraction of this time.
 */
const transitMs = 2_000

/** Holds one entry for each node that has sent a row, until `forget`. */
export class ClockDifferences {
  readonly #estimates = new Map<string, Estimate>()

  /** Records the node's current row. A row with an unchanged `count` is a duplicate and is ignored. */
  saw(node: string, row: Pick<LoadRow, 'count' | 'wallMs'> | undefined, wallMs: number): void {
    const last = this.#estimates.get(node)
    if (row?.wallMs === undefined || last?.count === row.count) return
    this.#estimates.set(node, { count: row.count, aheadMs: Math.round(row.wallMs - wallMs), beforeMs: last?.aheadMs })
  }

  /**
   * The offset, negative if the node's clock is behind; undefined if unknown. Transit delay only lowers an estimate, so the
   * higher of the last two is used. One delayed row then raises no alarm.
   */
  aheadMs(node: string): number | undefined {
    const last = this.#estimates.get(node)
    if (last === undefined) return undefined
    if (last.beforeMs === undefined) return last.aheadMs < -transitMs ? undefined : last.aheadMs
    return Math.max(last.aheadMs, last.beforeMs)
  }

  forget(node: string): void {
    this.#estimates.delete(node)
  }
}
