/** How far the wall clocks of other nodes are from this one's, by the times that they write into their load rows. Pure. */
import type { LoadRow } from '../../api/worker-rows.js'

interface Estimate {
  readonly count: number
  readonly aheadMs: number
  /** Of the statement before this one. */
  readonly beforeMs: number | undefined
}

/**
 * A first row that seems older than this may have lain at another manager, for as long as the node had nothing new to send. A row that is
 * sent at once takes a fraction of it.
 */
const transitMs = 2_000

/** Bounded by the nodes that sent a row and were not forgotten. */
export class ClockDifferences {
  readonly #estimates = new Map<string, Estimate>()

  /** The node's row as it is now. The same count again is no new statement, and says nothing new of the clock. */
  saw(node: string, row: Pick<LoadRow, 'count' | 'wallMs'> | undefined, wallMs: number): void {
    const last = this.#estimates.get(node)
    if (row?.wallMs === undefined || last?.count === row.count) return
    this.#estimates.set(node, { count: row.count, aheadMs: Math.round(row.wallMs - wallMs), beforeMs: last?.aheadMs })
  }

  /**
   * Milliseconds, negative when the node's clock is behind; undefined: not known yet. The way of a row only makes a clock look behind, so
   * the better of the last two estimates counts: one row that was held up is no alarm.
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
