/**
 * Part of the grader for students' Raft implementations. From messages and applied commands alone, it checks the commit rule and
 * State Machine Safety. Submitted commands are numbered from 1, and 0 is a no-op. Section numbers refer to the Raft paper unless
 * noted.
 *
 * The `ProtocolChecker` supplies what the messages reveal. `leaders.of(term)` is that term's leader, whose `base` is where its
 * log ended when it was elected. `of(id).leaderTerm` is the term of a server's latest leader, and `conducts` has one record for
 * each server. `violations.brokeRule` records a mistake, and `violations.end` also aborts the run.
 */
import type { LeaderRecord } from './leaders.js'
import type { ProtocolChecker } from './protocol-checker.js'
import { commandOf, isFromLeader, numberOf, type StudentRpc, snapshotOf } from './rpc.js'
import { formatStudentValue } from './show.js'
import type { RunViolations } from './violations.js'

/**
 * Tracks each server's state machine. Checks the commands and snapshots applied to it, and the indexes that leaders treat as
 * committed.
 */
export class CommitChecker {
  /** The latest command that any server has applied. Commands appear in every log in the order of their numbers. */
  latest = { number: 0, index: 0 }
  readonly #checker: ProtocolChecker
  readonly #violations: RunViolations
  readonly #lastApplied = new Map<number, number>()
  readonly #applied = new Map<number, { readonly number: number; readonly by: number }>()
  /** The least that each follower's commitIndex can be. */
  readonly #leastCommitted = new Map<number, number>()
  /** Keyed by server and snapshot index: the request that delivered the snapshot, if only deposed leaders have sent it. */
  readonly #staleOffers = new Map<`${number} ${number}`, StudentRpc | undefined>()
  /** The requests that each server has received and not refused. */
  readonly #taken = new Map<number, Set<StudentRpc>>()

  constructor(checker: ProtocolChecker, violations: RunViolations) {
    this.#checker = checker
    this.#violations = violations
  }

  lastApplied(id: number): number {
    return this.#lastApplied.get(id) ?? 0
  }

  restarted(id: number): void {
    this.#lastApplied.delete(id)
    this.#leastCommitted.delete(id)
  }

  /** A request arrives at a server whose term is at least `term`. */
  arrived(id: number, rpc: StudentRpc, term: number): void {
    if (isFromLeader(rpc)) this.#taken.set(id, (this.#taken.get(id) ?? new Set<StudentRpc>()).add(rpc))
    const least = this.#leastCommitted.get(id) ?? 0
    // Read literally, step 5 of AppendEntries in the paper lowers commitIndex to the end of a short request. A snapshot may do
    // the same.
    if (rpc.leaderCommit > least || rpc.kind === 'installSnapshot') this.#leastCommitted.set(id, Math.min(least, rpc.lastIndex))
    if (rpc.kind !== 'installSnapshot') return
    if (rpc.term >= term) this.mayRestore(id, rpc.index)
    else if (!this.#staleOffers.has(`${id} ${rpc.index}`)) this.#staleOffers.set(`${id} ${rpc.index}`, rpc)
  }

  rejected(id: number, rpc: StudentRpc): void {
    this.#taken.get(id)?.delete(rpc)
  }

  /** Records that the server may legitimately restore a snapshot through `index`. */
  mayRestore(id: number, index: number): void {
    this.#staleOffers.set(`${id} ${index}`, undefined)
  }

  /** Checks the leaderCommit of a request that server `id` sends. */
  requested(id: number, to: number, { term, leaderCommit, lastIndex }: StudentRpc): void {
    const least = this.#leastCommitted.get(id) ?? 0
    // A leader may tell a follower no more than the follower has, or gets with this request.
    const mayBeCapped = leaderCommit >= lastIndex || leaderCommit <= (this.#checker.leaders.of(term)?.acknowledged.get(to) ?? 0)
    if (leaderCommit < least && !mayBeCapped && term === this.#checker.of(id).leaderTerm) {
      const message = `S${id} sends the leaderCommit ${leaderCommit}, although it has applied index ${least}`
      this.#violations.brokeRule('commit-index', message, 'Take leaderCommit only if it is above commitIndex')
    }
    this.#recordCommit(id, term, leaderCommit)
  }

  /** Server `id` treats `index` as committed in the log of the leader of `term`. */
  #recordCommit(id: number, term: number, index: number): void {
    const checker = this.#checker
    const leadership = checker.leaders.of(term)
    const own = leadership?.id === id ? leadership : undefined
    if (index > checker.committed) this.#checkRule(id, own, index)
    if (own === undefined || index <= own.committed) return
    own.committed = index
    for (const later of checker.leaders.all()) checker.checkCompleteness(own, later)
  }

  applied(id: number, index: number, command: unknown): void {
    const { leaders } = this.#checker
    const { leaderTerm, restarts } = this.#checker.of(id)
    const last = this.lastApplied(id)
    const number = numberOf(command)
    const fail = (message: string, advice?: string): never =>
      this.#violations.end(
        'state-machine-safety',
        `S${id} applies ${formatStudentValue(command)} at index ${index}, ${message}`,
        advice,
      )
    if (index <= last) fail(last === 0 ? 'but the first index is 1' : `but its state machine is already at index ${last}`)
    this.#recordCommit(id, leaderTerm, index)
    for (let skipped = last + 1; skipped < index; skipped++) {
      const advice = restarts > 0 && last === 0 ? 'A restart empties the state machine' : undefined
      if (leaders.commandAt(leaderTerm, skipped)) fail(`but has not applied index ${skipped}`, advice)
    }
    const first = this.#applied.get(index) ?? { number, by: id }
    if (first.number !== number) fail(`where S${first.by} has applied ${nameOf(first.number)}`, this.#unverified(id, index))
    const sent = leaders.commandAt(leaderTerm, index) ?? number
    if (sent !== number) fail(`where the log of the leader has ${nameOf(sent)}`, this.#unverified(id, index))
    this.#applied.set(index, first)
    this.#lastApplied.set(id, index)
    if (leaders.of(leaderTerm)?.id !== id) this.#leastCommitted.set(id, index)
    if (number > this.latest.number) this.latest = { number, index }
  }

  restored(id: number, index: number, data: unknown): void {
    const last = this.lastApplied(id)
    const fail = (message: string): never =>
      this.#violations.end('state-machine-safety', `S${id} restores a snapshot through index ${index}, ${message}`)
    if (index < last)
      fail(
        `but has already applied index ${last}, so its state machine goes back. Ignore a snapshot that the server already covers`,
      )
    if (index > 0 && data !== snapshotOf(index))
      fail(`but its data is ${formatStudentValue(data)}. Expected ${formatStudentValue(snapshotOf(index))}`)
    const stale = this.#staleOffers.get(`${id} ${index}`)
    if (stale !== undefined) {
      const message = `S${id} installs the snapshot of a leader of term ${stale.term}, although it has been in a later term`
      this.#violations.brokeRule('current-term', message, 'Reply at once if the term is older than currentTerm')
    }
    this.#lastApplied.set(id, index)
  }

  /** The advice for a follower that has applied `index` because of leaderCommit, although no request has reached that far. */
  #unverified(id: number, index: number): string | undefined {
    const requests = [...(this.#taken.get(id) ?? [])].filter(({ term }) => term === this.#checker.of(id).leaderTerm)
    const verified = Math.max(...requests.map(({ lastIndex }) => lastIndex))
    if (index <= verified || !requests.some(({ leaderCommit }) => leaderCommit >= index)) return undefined
    return `Its leader's requests have verified its log only up to index ${verified}. Commit no further than prevLogIndex + entries.length of a request that you accept`
  }

  /** Checks that some leader was entitled to commit `index`. `own` is the server's leadership, if it commits as the leader. */
  #checkRule(id: number, own: LeaderRecord | undefined, index: number): void {
    const checker = this.#checker
    // The server may have learned of the commit under an earlier leader, and show it only now.
    if (!checker.leaders.all().some((leadership) => this.#mayCommit(leadership, index))) {
      const message =
        own === undefined ? `S${id} applies index ${index}, which no leader has committed` : this.#explain(own, index)
      const stale = own !== undefined && holders(own, index) < checker.majority ? own.staleReply : undefined
      const advice = `It has received a reply to a request of term ${stale?.term}. Ignore replies to requests of earlier terms`
      this.#violations.brokeRule('commit-rule', message, stale !== undefined && stale.lastIndex >= index ? advice : undefined)
      return
    }
    checker.committed = index
    // A leader may send entries before it persists them (thesis §10.2.1). It must have persisted them once its own copy is needed
    // for the majority.
    if (own !== undefined && this.#mayCommit(own, index) && holders(own, index) === checker.majority)
      checker.promises(checker.of(id), own.term, index)
  }

  /** An entry of an earlier term is also safe when every server has it (§5.4.2). */
  #mayCommit(leadership: LeaderRecord, index: number): boolean {
    const { majority, conducts } = this.#checker
    const ownTermIndex = Math.max(index, leadership.base.index + 1)
    return holders(leadership, ownTermIndex) >= majority || holders(leadership, index) === conducts.length
  }

  #explain(leadership: LeaderRecord, index: number): string {
    const { id, term, acknowledged } = leadership
    const { leaders, majority, conducts } = this.#checker
    const commits = `S${id} commits index ${index} in term ${term}`
    const count = holders(leadership, index)
    if (count >= majority) {
      const entry = `the entry is of term ${leaders.termAt(term, index)}, and no entry of term ${term} is on a majority yet`
      return `${commits} by counting its copies, but ${entry}`
    }
    const others = conducts
      .filter((other) => other.id !== id)
      .map((other) => `S${other.id} ${acknowledged.get(other.id) ? `up to index ${acknowledged.get(other.id)}` : 'nothing'}`)
    return `${commits} without a majority. Acknowledged in this term: ${others.join(', ')}`
  }
}

/** The leader, and the followers that have acknowledged `index` to it. */
function holders({ acknowledged }: LeaderRecord, index: number): number {
  let count = 1
  for (const each of acknowledged.values()) if (each >= index) count++
  return count
}

function nameOf(number: number): string {
  return number === 0 ? 'a no-op' : formatStudentValue(commandOf(number))
}
