import type { RaftId, RawNode } from '../../core/index.js'

export interface StuckDiskDeps {
  /** How long one write may take before the leader transfers leadership. */
  readonly writeTimeoutMs: number
  /** Start time of the write in flight; undefined when idle. */
  writingSinceMs(): number | undefined
  /** The other voters that are reachable. */
  heirs(): readonly RaftId[]
  readonly node: Pick<RawNode, 'status' | 'transferLeader'>
}

/**
 * Transfers leadership to the most up-to-date voter when the leader's disk hangs, and retries every `writeTimeoutMs`. Such a leader
 * cannot apply entries or answer clients. Its followers would never replace it, because heartbeats need no disk and they can
 * commit without the leader.
 */
export class StuckDisk {
  readonly #deps: StuckDiskDeps
  #lastTransferAtMs = Number.NEGATIVE_INFINITY

  constructor(deps: StuckDiskDeps) {
    this.#deps = deps
  }

  check(nowMs: number): void {
    const { writeTimeoutMs, writingSinceMs, heirs, node } = this.#deps
    const sinceMs = writingSinceMs()
    if (sinceMs === undefined || nowMs - Math.max(sinceMs, this.#lastTransferAtMs) < writeTimeoutMs) return
    const { raftState, progress } = node.status()
    if (raftState !== 'StateLeader') return
    this.#lastTransferAtMs = nowMs
    const matchOf = (id: RaftId): number => progress.get(id)?.match ?? 0
    const [to] = [...heirs()].sort((one, other) => matchOf(other) - matchOf(one))
    if (to !== undefined) node.transferLeader(to)
  }
}
