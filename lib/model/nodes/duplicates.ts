/**
 * Tracks a split brain. A manager probes the addresses that it was given for joining, and may find a second cluster there, or a
 * clone of itself.
 */

export interface DuplicatePeer {
  readonly address: string
  /** `clone`: another process runs as this very node. */
  readonly kind: 'cluster' | 'clone'
}

/** Two live processes have claimed one node. `holder` and `refused` are their hosts. */
export interface NodeIdConflict {
  readonly node: string
  readonly holder: string
  readonly refused: string
}

export const probeEveryMs = 15_000
/** A cluster younger than this has little to lose, and is probably the one that was created by accident. */
const youngMs = 300_000

export class DuplicatePeers {
  #found: readonly DuplicatePeer[] = []
  #wasYoung = false

  get found(): readonly DuplicatePeer[] {
    return this.#found
  }

  /**
   * True if there is a clone, or if this cluster was young when the second cluster was detected. An established cluster keeps
   * serving. The age at detection is used, because a stalled deploy would otherwise resume as the cluster ages.
   */
  get failsReadiness(): boolean {
    return this.#found.some(({ kind }) => kind === 'clone' || this.#wasYoung)
  }

  /** Replaces the results with those of the latest round of probes. */
  update(found: readonly DuplicatePeer[], clusterAgeMs: number): void {
    if (this.#found.length === 0) this.#wasYoung = clusterAgeMs < youngMs
    this.#found = found
  }
}

export function describeDuplicates(found: readonly DuplicatePeer[]): Record<'title' | 'detail' | 'remedy', string> {
  const what = found.some(({ kind }) => kind === 'clone') ? 'A clone of this manager' : 'A second cluster'
  return {
    title: `${what} is running at ${found.map(({ address }) => address).join(', ')}`,
    detail: 'the two sides do not share data, so a lock can have two holders',
    remedy: 'stop the instances of one side, empty their directories, and start them again without expect',
  }
}
