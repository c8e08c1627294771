/**
 * Part of the grader for students' Raft implementations. It checks the rules that depend on timing: a server must adopt newer
 * terms, and reset its election timer. Grace periods allow for implementations that batch their writes. Section numbers refer to
 * the Raft paper.
 */
import type { GraderMessage } from './actions.js'
import { isFromLeader, type StudentRpc } from './rpc.js'
import type { StudentActivity } from './student-raft.js'
import type { RunViolations } from './violations.js'

/** How the student's Raft behaves. */
export interface RaftBehavior {
  /** About its longest election timeout. Every bound on simulated time is a multiple of it. */
  readonly timeoutMs: number
  /** The method of its pre-vote, if an election begins with one. */
  readonly preVoteMethod?: string
  /** Its leader lowers leaderCommit to what a follower may commit, so its followers may rely on that. */
  readonly capsLeaderCommit?: boolean
}

/** A message that a server has received, and the time on that server's clock. */
interface Receipt {
  readonly message: GraderMessage
  readonly term: number
  readonly atMs: number
}

/** A Raft may gather its writes, and send or reply from a short timer. */
export const replyWaitMs = 25
/**
 * A server may ignore candidates if it has recently heard from a leader (§6). After this many election timeouts, it no longer
 * may.
 */
export const leaderStickinessTimeouts = 2

/** A duration that is shorter than any election timeout. */
export function momentMs({ timeoutMs }: RaftBehavior): number {
  return Math.ceil(timeoutMs / 16)
}

/** A pre-vote waits for no write, but may leave from a timer as short as this. */
const sendWaitMs = 5
const followAdvice = 'Take the newer term of every request and reply, also of one that you refuse, and become a follower'

/** Checks how one server, from a start to a crash, reacts to what it receives: it takes newer terms, and resets its timer. */
export class ReactionChecker {
  readonly #id: number
  readonly #behavior: RaftBehavior
  readonly #violations: RunViolations
  readonly #clock: { readonly nowMs: number }
  /** The message with the highest term that the server had to take. */
  #newest: Receipt | undefined
  /** The last message for which it had to reset its election timer. */
  #reset: Receipt | undefined
  #leaderSeenMs: number
  #requestSeenMs = Number.NEGATIVE_INFINITY
  #candidateTerm = 0
  #votedTerm = 0
  /** It has campaigned in its leader's term and refuses that leader, so the timer may not be the cause. */
  #rejectsWinner = false
  /** Its last request to each peer, if it has received nothing since. */
  readonly #awaited = new Map<number, { readonly rpc: StudentRpc; readonly atMs: number }>()

  constructor(id: number, clock: { readonly nowMs: number }, habits: RaftBehavior, violations: RunViolations) {
    this.#id = id
    this.#clock = clock
    this.#behavior = habits
    this.#violations = violations
    this.#leaderSeenMs = clock.nowMs
  }

  /** The server's term is at least this. */
  get term(): number {
    return this.#newest?.term ?? 0
  }

  /** Whether what the server sends now may have been prepared before the last request arrived. */
  mayBeLate(cause: StudentActivity): boolean {
    return cause === 'a timer' && this.#clock.nowMs - this.#requestSeenMs <= replyWaitMs
  }

  /**
   * Checks a request that the server sends. `cause` is the part of the student's code that is running. The kind `other` covers
   * pre-votes and RPCs that the paper does not have.
   */
  sent(to: number, method: string, rpc: StudentRpc, cause: StudentActivity): void {
    const { preVoteMethod, timeoutMs } = this.#behavior
    const isCandidacy = rpc.kind === 'requestVote' && rpc.term > this.#candidateTerm
    const beginsElection = preVoteMethod === undefined ? isCandidacy : rpc.kind === 'other' && method === preVoteMethod
    this.#awaited.set(to, { rpc, atMs: this.#clock.nowMs })
    if (beginsElection && cause === 'a timer') this.#checkTimer(rpc)
    if (isCandidacy) {
      this.#candidateTerm = rpc.term
      if (rpc.term <= this.term) this.#reportIgnoredTerm(`starts an election for term ${rpc.term}`, replyWaitMs)
    } else if (isFromLeader(rpc)) {
      this.#leaderSeenMs = this.#clock.nowMs
      if (rpc.term < this.term) this.#reportIgnoredTerm(`still sends ${rpc.kind} of term ${rpc.term}`, timeoutMs)
    }
  }

  /** Returns the checker of the reply, which may be sent later. */
  receivedRequest(message: GraderMessage): (term: number, isAccepting: boolean) => void {
    const { rpc } = message
    const receipt = { message, term: rpc.term, atMs: this.#clock.nowMs }
    const mayIgnoreCandidates = receipt.atMs - this.#leaderSeenMs < leaderStickinessTimeouts * this.#behavior.timeoutMs
    this.#awaited.clear()
    this.#requestSeenMs = receipt.atMs
    if (isFromLeader(rpc)) this.#leaderSeenMs = receipt.atMs
    if (isFromLeader(rpc) || !mayIgnoreCandidates) this.#requireTerm(receipt)
    const newest = this.#newest
    return (term, isAccepting) => {
      const due = isAccepting && rpc.term > (newest?.term ?? 0) ? receipt : newest
      if (due !== undefined && term < due.term) {
        const message = `S${this.#id} replies to ${rpc.kind} with term ${term}, although it has received ${describe(due)}`
        this.#violations.brokeRule('current-term', message, `${followAdvice}. Reply with currentTerm`)
      }
      if (term === rpc.term) this.#repliedInTerm(receipt, isAccepting)
    }
  }

  /** A Raft may drop a reply that it no longer waits for, so it must adopt a newer term only from an immediate reply. */
  receivedReply(message: GraderMessage): void {
    const { from, rpc, term, isAccepting } = message
    const atMs = this.#clock.nowMs
    const awaited = this.#awaited.get(from)
    this.#awaited.clear()
    if (isAccepting) this.#leaderSeenMs = atMs
    if (awaited?.rpc === rpc && awaited.atMs === atMs && rpc.term >= this.term && term > rpc.term)
      this.#requireTerm({ message, term, atMs })
  }

  #repliedInTerm(receipt: Receipt, isAccepting: boolean): void {
    this.#requireTerm(receipt)
    this.#rejectsWinner = !isAccepting && receipt.term === this.#candidateTerm
    if (isFromLeader(receipt.message.rpc)) this.#reset = receipt
    // A repeated vote need not reset the timer again.
    else if (isAccepting && receipt.term > this.#votedTerm && receipt.message.deliveries === 1) {
      this.#votedTerm = receipt.term
      this.#leaderSeenMs = this.#clock.nowMs
      this.#reset = receipt
    }
  }

  #requireTerm(receipt: Receipt): void {
    if (receipt.term > this.term) this.#newest = receipt
  }

  /** For `graceMs`, a server may still send what it had prepared. */
  #reportIgnoredTerm(deed: string, graceMs: number): void {
    const newest = this.#newest
    if (newest === undefined || this.#clock.nowMs - newest.atMs <= graceMs) return
    const message = `S${this.#id} ${deed}, although it has received ${describe(newest)}`
    this.#violations.brokeRule('current-term', message, followAdvice)
  }

  #checkTimer(rpc: StudentRpc): void {
    if (this.#reset === undefined) return
    const { message, term, atMs } = this.#reset
    const elapsedMs = this.#clock.nowMs - atMs
    const mayBeEarlier = rpc.kind === 'other' ? elapsedMs <= sendWaitMs : rpc.term <= term
    if (mayBeEarlier || elapsedMs > momentMs(this.#behavior)) return
    const event = isFromLeader(message.rpc) ? `${message.method} from its leader` : 'its vote for'
    const text = `S${this.#id} starts an election ${elapsedMs} ms after ${event} S${message.from}`
    const advice =
      'Reset the election timer when you grant a vote, and at every request of the current leader, even one that you refuse'
    this.#violations.brokeRule('timer-reset', text, this.#rejectsWinner ? undefined : advice)
  }
}

function describe({ message: { from, method, replyTo }, term }: Receipt): string {
  return `term ${term} in S${from}'s ${replyTo === undefined ? '' : 'reply to '}${method}`
}
