/**
 * Tracks the writes that a Raft leader has appended to its log, and settles each caller's promise when its entry is applied, its
 * deadline passes or leadership is lost.
 */
import { assert } from '../../../base/assert.js'
import type { Clock } from '../../../base/clock.js'
import { SkeinError } from '../../../base/errors.js'
import { type Summary, SummaryCollector } from '../summary.js'

/** Ends the wait for a request by a deadline or a signal. */
export interface WaitOptions {
  /** The timeout in milliseconds. A write that misses it may still be applied. */
  readonly deadlineMs?: number | undefined
  /** Cancels the wait. A write that was already proposed may still be applied. */
  readonly signal?: AbortSignal | undefined
}

/** The options of `RaftRunner.read`. */
export interface ConfirmOptions extends WaitOptions {
  /** Exempts the read from `maxPendingReads`. For reads that must not fail under load, and whose number the caller bounds. */
  readonly isUrgent?: boolean | undefined
}

/** How long a proposal is waited for, and the id that makes it safe to repeat. */
export interface ProposeOptions extends WaitOptions {
  /**
   * With this id, `Raft.apply` applies a retry only once. `RaftRunner` only returns it in ERR_SKEIN_OUTCOME_UNKNOWN. Without it,
   * that error has the entry's term and index as its id, which does not make a retry safe.
   */
  readonly requestId?: string | undefined
}

/** A pending proposal. Kept to one object and one promise, because there can be tens of thousands per second. */
export class Proposal {
  readonly promise: Promise<unknown>
  readonly #options: ProposeOptions
  readonly madeAtMs: number
  readonly deadlineAtMs: number
  readonly entryCount: number
  #resolve!: (value: unknown) => void
  #reject!: (error: unknown) => void
  #onAbort: (() => void) | undefined
  isSettled = false

  constructor(nowMs: number, timeoutMs: number, options: ProposeOptions, entryCount = 1) {
    this.entryCount = entryCount
    this.madeAtMs = nowMs
    this.deadlineAtMs = nowMs + timeoutMs
    this.#options = options
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
  }

  get isAbortable(): boolean {
    return this.#options.signal !== undefined
  }

  get requestId(): string | undefined {
    return this.#options.requestId
  }

  /** Sets or replaces the handler of the caller's abort signal. */
  onAbort(callback: () => void): void {
    const { signal } = this.#options
    if (signal === undefined) return
    if (this.#onAbort !== undefined) signal.removeEventListener('abort', this.#onAbort)
    this.#onAbort = callback
    signal.addEventListener('abort', callback, { once: true })
  }

  resolve(value: unknown): void {
    this.#end()
    this.#resolve(value)
  }

  reject(error: unknown): void {
    this.#end()
    this.#reject(error)
  }

  #end(): void {
    this.isSettled = true
    if (this.#onAbort !== undefined) this.#options.signal?.removeEventListener('abort', this.#onAbort)
  }
}

type ProposalKind = 'command' | 'members'

interface Waiter {
  readonly term: number
  readonly kind: ProposalKind
  readonly proposal: Proposal
}

/** Pending proposals by log index. An appended entry may still commit, so a wait that ends early has an unknown outcome. All counts are of entries. */
export class Proposals {
  readonly #clock: Clock
  readonly #deduplicates: boolean
  readonly #waiting = new Map<number, Waiter>()
  readonly #commitSeconds = new SummaryCollector()
  #size = 0
  committed = 0
  /** Proposals that definitely did not take effect. Proposer and the runner also increment this count. */
  rejected = 0
  unknown = 0

  /** @param deduplicates The state machine applies a command with a request id only once. */
  constructor(clock: Clock, { deduplicates = false } = {}) {
    this.#clock = clock
    this.#deduplicates = deduplicates
  }

  /** Time from call to result, for committed proposals. */
  get commitSeconds(): Summary {
    return this.#commitSeconds.summary
  }

  get size(): number {
    return this.#size
  }

  /** Waits for the entry at `index`, which this leader has just taken into its log. */
  wait(index: number, term: number, proposal: Proposal, kind: ProposalKind = 'command'): void {
    assert(!this.#waiting.has(index), 'one proposal has one index')
    this.#waiting.set(index, { term, kind, proposal })
    this.#size += proposal.entryCount
    if (proposal.isAbortable) proposal.onAbort(() => this.#rejectAsUnknown(index, 'the caller no longer waits'))
  }

  /** The entry at this index was applied with this result. */
  resolve(index: number, term: number, value: unknown): void {
    const waiter = this.#waiting.get(index)
    if (waiter === undefined) return
    assert(waiter.term === term, 'waiters of an older term were told when leadership was lost')
    this.#forget(index, waiter)
    this.committed += waiter.proposal.entryCount
    this.#commitSeconds.add((this.#clock.now() - waiter.proposal.madeAtMs) / 1_000)
    waiter.proposal.resolve(value)
  }

  /** The entry at this index was applied, and changed nothing. */
  reject(index: number, error: unknown): void {
    const waiter = this.#waiting.get(index)
    if (waiter === undefined) return
    this.#forget(index, waiter)
    this.rejected += waiter.proposal.entryCount
    waiter.proposal.reject(error)
  }

  /** Fails all proposals after a step-down or stop. Their outcome is unknown, because another leader may commit them. */
  failAll(reason: string, cause?: unknown): void {
    for (const index of [...this.#waiting.keys()]) this.#rejectAsUnknown(index, reason, cause)
  }

  expire(nowMs: number): void {
    for (const [index, { proposal }] of this.#waiting) {
      if (proposal.deadlineAtMs <= nowMs) this.#rejectAsUnknown(index, 'the deadline passed before it was applied')
    }
  }

  #forget(index: number, { proposal }: Waiter): void {
    this.#waiting.delete(index)
    this.#size -= proposal.entryCount
  }

  #rejectAsUnknown(index: number, reason: string, cause?: unknown): void {
    const waiter = this.#waiting.get(index)
    if (waiter === undefined) return
    this.#forget(index, waiter)
    this.unknown += waiter.proposal.entryCount
    const message = `${reason}: the write may or may not have happened. ${this.#retryAdvice(waiter)}`
    const requestId = waiter.proposal.requestId ?? `${waiter.term}/${index}`
    waiter.proposal.reject(
      new SkeinError('ERR_SKEIN_OUTCOME_UNKNOWN', message, { requestId }, cause === undefined ? undefined : { cause }),
    )
  }

  #retryAdvice({ kind, proposal }: Waiter): string {
    if (kind === 'members') return "Check the leader's status().conf, and repeat the change if it is missing"
    if (!this.#deduplicates)
      return 'A retry may apply it twice; to avoid that, put an id in the command, and let the state machine skip a repeat'
    return proposal.requestId === undefined
      ? 'A retry may apply it twice; to avoid that, pass your own requestId from the first attempt on'
      : 'Retry with the same request id'
  }
}
