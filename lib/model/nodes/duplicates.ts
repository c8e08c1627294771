/** Second clusters and clones that a manager finds at the addresses of its join string. Pure. */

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
/** A cluster of this age has little to lose, and is probably the accident. */
const youngMs = 300_000

export class DuplicatePeers {
  #found: readonly DuplicatePeer[] = []
  #wasYoung = false

  get found(): readonly DuplicatePeer[] {
    return this.#found
  }

  /** An established cluster keeps serving. Its age counts as of the detection, or a stalled deploy would resume by itself. */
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
