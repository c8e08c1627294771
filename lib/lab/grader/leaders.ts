/** Lets the grader reconstruct each leader's log from the messages of a student's Raft, whose internal state it cannot read. */
import type { StudentRpc } from './rpc.js'

/** The position of a log's last entry. */
export interface LogTip {
  readonly index: number
  readonly term: number
}

export interface LeaderRecord {
  readonly id: number
  readonly term: number
  /** Where its log ended when it was elected. All later entries have its term. */
  readonly base: LogTip
  /** For each follower, the highest index that it has acknowledged in this term. */
  readonly acknowledged: Map<number, number>
  /** The numbers of the commands in the entries of this term, by index, as far as they have been sent. */
  readonly commands: Map<number, number>
  /** The highest index that the leader has treated as committed. */
  committed: number
  /** A request of an earlier term whose acknowledgement has reached this leader. */
  staleReply?: StudentRpc
}

/**
 * The logs of all leaders, known from messages alone. A leader only appends, so its log is its base followed by entries of its
 * own term. The base ends in the log of an earlier leader, and so on down to the empty log.
 */
export class LeaderLogs {
  readonly #byTerm = new Map<number, LeaderRecord>()

  of(term: number): LeaderRecord | undefined {
    return this.#byTerm.get(term)
  }

  all(): LeaderRecord[] {
    return [...this.#byTerm.values()]
  }

  add(id: number, term: number, base: LogTip): LeaderRecord {
    const leadership = { id, term, base, acknowledged: new Map(), commands: new Map(), committed: 0 }
    this.#byTerm.set(term, leadership)
    return leadership
  }

  /** The term of the entry at `index` in the log of the leader of `leaderTerm`. */
  termAt(leaderTerm: number, index: number): number {
    if (index === 0) return 0
    let term = leaderTerm
    for (let base = this.of(term)?.base; base !== undefined && index <= base.index; base = this.of(term)?.base) term = base.term
    return term
  }

  /** The number of the command at `index` in that log. Undefined if the entry has not been sent yet. */
  commandAt(leaderTerm: number, index: number): number | undefined {
    return this.of(this.termAt(leaderTerm, index))?.commands.get(index)
  }

  /** The highest index, up to `index`, at which the logs of two leaders agree. */
  agreeUpTo(oneTerm: number, otherTerm: number, index: number): number {
    let agreed = index
    while (this.termAt(oneTerm, agreed) !== this.termAt(otherTerm, agreed)) agreed--
    return agreed
  }
}

export function showTip({ index, term }: LogTip): string {
  return index === 0 ? 'is empty' : `ends at index ${index} of term ${term}`
}
