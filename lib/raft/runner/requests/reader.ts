import type { Moment, RawNode, ReadState, ReadWitness } from '../../core/index.js'
import type { ResolvedRunnerOptions } from '../options.js'
import type { QuorumStatus } from '../status.js'
import type { Applier } from './applier.js'
import type { ConfirmOptions, WaitOptions } from './proposals.js'
import { PendingReads, type ReadDeadline } from './reads.js'
import { noQuorum, raftAbortedError, raftBusyError, withoutLease } from './rejections.js'

/**
 * Makes reads of a Raft state machine linearizable. A read waits until a quorum has confirmed the leader in a round of
 * heartbeats, and this peer has applied the leader's commit index. A leader skips the round while it holds a lease: a quorum's
 * promise not to elect another leader yet.
 */
export class ReadCoordinator {
  readonly #node: RawNode
  readonly #options: ResolvedRunnerOptions
  readonly #applier: Applier
  readonly #wake: () => void
  readonly #reads: PendingReads
  #ticks = 0
  /** Reads that the leader served from its lease. */
  byLease = 0
  /** Reads that a majority confirmed. */
  confirmedCount = 0

  /** @param wake Schedules a runner cycle, which submits the waiting reads. */
  constructor(node: RawNode, options: ResolvedRunnerOptions, applier: Applier, wake: () => void) {
    this.#node = node
    this.#options = options
    this.#applier = applier
    this.#wake = wake
    const { random } = options
    this.#reads = new PendingReads(Buffer.from(Array.from({ length: 8 }, () => Math.floor(random() * 256))))
  }

  get pending(): number {
    return this.#reads.size
  }

  /** Resolves when the state machine holds everything that was committed before the call. */
  async confirmed(o: ConfirmOptions): Promise<void> {
    await this.#wait(this.#deadlineOf(o), o)
    this.confirmedCount++
  }

  /** Like `confirmed`, but rejects early if this peer is slow to apply what the leader has committed. */
  async confirmedSoon(deadlineMs: number): Promise<void> {
    const { atMs, atTick } = this.#deadlineOf({ deadlineMs })
    // The first tick may come at once.
    await this.#wait({ atMs, atTick, applyTicks: 2 }, {})
    this.confirmedCount++
  }

  /** True if the state machine holds everything that was committed before the witness was asked for its term. */
  isConfirmedBy(witness: ReadWitness): boolean {
    const index = this.#node.witnessedIndex(witness)
    if (index === undefined || index > this.#applier.appliedIndex) return false
    this.confirmedCount++
    return true
  }

  /** Calls `read` synchronously after a successful lease check, or else after a confirmation round. */
  async readByLease<T>(read: () => T, o: WaitOptions): Promise<T> {
    if (!this.#options.leaseReads) throw withoutLease()
    const deadline = this.#deadlineOf(o)
    const index = this.#node.leaseIndex(this.#moment())
    if (index !== undefined) {
      if (index > this.#applier.appliedIndex) await this.#wait(deadline, o, index)
      // The lease may have expired during the wait. Check it again, with no await between the check and the read.
      if (this.#node.leaseIndex(this.#moment()) !== undefined) {
        this.byLease++
        return read()
      }
    }
    await this.#wait(deadline, o)
    this.confirmedCount++
    return read()
  }

  /** Records the send time of the heartbeats that the core has produced. */
  leaves(): void {
    if (this.#options.leaseReads) this.#node.heartbeatsLeave(this.#moment())
  }

  /** Starts a round for the reads that arrived since the last round began. */
  startRound(): void {
    this.#sendRequest(this.#reads.nextRound())
  }

  /** Repeats the request, because the leader may have changed. */
  retry(): void {
    this.#sendRequest(this.#reads.retry())
  }

  onReadStates(readStates: readonly ReadState[]): void {
    for (const readState of readStates) this.#reads.confirmed(readState)
  }

  applied(): void {
    this.#reads.applied(this.#applier.appliedIndex)
  }

  tick(nowMs: number, quorum: () => QuorumStatus): void {
    this.#reads.expire(nowMs, ++this.#ticks, () => noQuorum(quorum(), this.#options.id, this.#applier.conf))
    this.#sendRequest(this.#reads.tick(Math.ceil(this.#options.electionTicks / 2)))
  }

  failAll(error: () => unknown): void {
    this.#reads.failAll(error)
  }

  /** @param index The read index, if already known. */
  #wait(deadline: ReadDeadline, { signal, isUrgent = false }: ConfirmOptions, index?: number): Promise<void> {
    if (signal?.aborted) throw raftAbortedError('read')
    if (!isUrgent && this.#reads.size >= this.#options.maxPendingReads) throw raftBusyError('maxPendingReads')
    const done = this.#reads.wait(deadline, signal, () => raftAbortedError('read'), index)
    this.#wake()
    return done
  }

  #sendRequest(context: Uint8Array | undefined): void {
    if (context !== undefined) this.#node.readIndex(context)
  }

  #deadlineOf(o: WaitOptions): ReadDeadline {
    const { clock, electionTicks, tickMs } = this.#options
    const { deadlineMs = electionTicks * tickMs * 3 } = o
    // The read also waits for a number of ticks. None pass while this process is stalled, so a stall is not mistaken for a lost
    // quorum.
    const ticks = Math.floor(Math.min(deadlineMs / tickMs, electionTicks) / 2)
    return { atMs: clock.now() + deadlineMs, atTick: this.#ticks + ticks }
  }

  #moment(): Moment {
    const { clock } = this.#options
    return { monotonicMs: clock.now(), wallMs: clock.wallMs() }
  }
}
