/**
 * Tracks the age of each node's last load report by the local clock. A report arrives as a gossip row, whose `count` is its
 * sequence number. Task updates do not make a report fresh. Does no I/O.
 */
import type { LoadRow } from '../../protocol/contract/peers/worker-rows.js'

interface LastReport {
  readonly count: number
  readonly atMs: number
}

/** Holds one entry for each node that has reported, until `forget`. */
export class LoadAges {
  readonly #lastReports = new Map<string, LastReport>()

  /**
   * Records the node's current row. Any change of `count` is a new report: a lower count means a restart, since old rows never
   * arrive after new ones. A hidden row (undefined) keeps its timestamp.
   */
  saw(node: string, row: Pick<LoadRow, 'count'> | undefined, nowMs: number): void {
    if (row === undefined || this.#lastReports.get(node)?.count === row.count) return
    this.#lastReports.set(node, { count: row.count, atMs: nowMs })
  }

  /** Undefined if the node has never reported. */
  ageMs(node: string, nowMs: number): number | undefined {
    const report = this.#lastReports.get(node)
    return report && nowMs - report.atMs
  }

  forget(node: string): void {
    this.#lastReports.delete(node)
  }
}
