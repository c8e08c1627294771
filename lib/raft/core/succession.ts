/**
 * Decides when a Raft follower campaigns after its leader's process has died. A `lead` of 0 means that no leader is known.
 * `votePromise` is the option by which followers promise not to vote for a while, so that the leader can serve reads under a
 * lease.
 */
import { successorRank } from './campaign.js'
import type { RawNode } from './raw-node.js'
import type { RaftId } from './state.js'

/** What fast failover needs of a core. */
export type SuccessionCore = Pick<RawNode, 'basicStatus' | 'status' | 'forgetLeader' | 'campaign'>

/**
 * Fast failover: reacts to evidence that the leader's process is dead, without waiting for an election timeout.
 *
 * The peer forgets the leader, so it grants pre-votes immediately, and campaigns when its turn comes. Election rules are
 * unchanged: winning takes a quorum, and voters with an active leader refuse (thesis §4.2.3, §9.6). A peer whose own link broke
 * therefore cannot depose a healthy leader, and follows it again at the next heartbeat.
 *
 * A peer with `votePromise` keeps its leader and waits. Evidence at one end of a link cannot end a lease at the other end.
 * @advanced Use `RawNode` alone, which elects a new leader after an election timeout. Add this if your transport can tell that
 *   the leader's process has exited.
 */
export class Succession {
  readonly #node: SuccessionCore
  /** The forgotten leader; undefined once another leader is known. */
  #deadLeader: RaftId | undefined
  /** The term in which `dead` assigned this peer a turn; undefined when no turn is pending. */
  #scheduledInTerm: number | undefined
  /** The term in which this peer was already a candidate when its turn came. */
  #candidateInTerm = 0

  constructor(node: SuccessionCore) {
    this.#node = node
  }

  /**
   * Reports that the process of `id` is dead. May be called repeatedly. Returns this peer's turn to campaign, counted from 0.
   * Taking turns avoids a split vote. Undefined if there is no leader to replace, this peer may not campaign, or a turn is
   * already pending.
   */
  dead(id: RaftId): number | undefined {
    const { id: self, lead, term } = this.#node.basicStatus()
    if (lead === id) {
      this.#deadLeader = id
      this.#node.forgetLeader()
    } else if (lead !== 0 && lead !== self) this.#deadLeader = undefined
    const isVacant = this.#node.basicStatus().lead === 0
    if (this.#deadLeader !== id || !isVacant || this.#scheduledInTerm !== undefined) return undefined
    const rank = successorRank(this.#node.status().config.voters, id, self)
    if (rank === undefined) return undefined
    this.#scheduledInTerm = term
    return rank
  }

  /** Call when the turn returned by `dead` has come. Campaigns unless a leader appeared or the term changed meanwhile. */
  turn(): void {
    const { lead, raftState, term } = this.#node.basicStatus()
    const isOurs = this.#scheduledInTerm === term && lead === 0
    this.#scheduledInTerm = undefined
    if (!isOurs) return
    const wasCandidate = this.#candidateInTerm === term
    this.#candidateInTerm = raftState === 'StateCandidate' ? term : 0
    // A peer that is still a candidate at its second turn has a split vote, so it campaigns again.
    if (raftState !== 'StateCandidate' || wasCandidate) this.#node.campaign()
  }
}
