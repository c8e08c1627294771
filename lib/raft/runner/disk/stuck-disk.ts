import type { RaftId, RawNode } from '../../core/index.js'

export interface StuckDiskWorld {
  /** What one write may take before the leader goes. */
  readonly patienceMs: number
  /** Since when the write under way is; undefined while there is none. */
  writingSinceMs(): number | undefined
  /** Other voters that answer. */
  heirs(): readonly RaftId[]
  readonly node: Pick<RawNode, 'status' | 'transferLeader'>
}

/**
 * A leader whose disk hangs keeps its followers' trust: heartbeats need no disk, and they commit without it. It applies nothing and
 * answers nobody, so it hands over to whoever has most of the log; again after a while, if that one could not.
 */
export class StuckDisk {
  readonly #world: StuckDiskWorld
  #yieldedMs = Number.NEGATIVE_INFINITY

  constructor(world: StuckDiskWorld) {
    this.#world = world
  }

  look(nowMs: number): void {
    const { patienceMs, writingSinceMs, heirs, node } = this.#world
    const sinceMs = writingSinceMs()
    if (sinceMs === undefined || nowMs - Math.max(sinceMs, this.#yieldedMs) < patienceMs) return
    const { raftState, progress } = node.status()
    if (raftState !== 'StateLeader') return
    this.#yieldedMs = nowMs
    const matchOf = (id: RaftId): number => progress.get(id)?.match ?? 0
    const [to] = [...heirs()].sort((one, other) => matchOf(other) - matchOf(one))
    if (to !== undefined) node.transferLeader(to)
  }
}
