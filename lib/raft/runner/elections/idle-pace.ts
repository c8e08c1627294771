import type { Random } from '../../../base/random.js'
import type { RawNode } from '../../core/index.js'
import type { QuorumStatus } from '../status.js'
import type { Ticker } from './ticker.js'

/** A longer gap would eat into the election timeout of a member that has other timing options. */
const heartbeatGapMaxMs = 300
/** Ticks without a write or an election, after which the group counts as idle. */
const idleAfterTicks = 5

interface Timing {
  readonly tickMs: number
  readonly electionTicks: number
  readonly restsWhenIdle: boolean
  readonly random: Random
}

interface Parts {
  readonly node: RawNode
  readonly ticker: Ticker
  /** Counts the voters, and those that have sent a message within this many ticks. */
  quorumWithin(ticks: number): QuorumStatus
}

/**
 * Reduces timer wake-ups while a Raft group is idle, by letting a member sleep ("rest") through ticks. The leader sends one
 * heartbeat for several ticks. Each heartbeat postpones a follower's timer until after the next one is due, so that timer fires
 * only if the leader is late. Ticks that were slept through still count, so the election timeout is unchanged.
 */
export class IdlePace {
  /** Ticks between two heartbeats of an idle leader. At least three heartbeats fit in an election timeout. */
  readonly #gapTicks: number
  readonly #random: Random
  readonly #parts: Parts
  #quietTicks = 0

  constructor({ tickMs, electionTicks, restsWhenIdle, random }: Timing, parts: Parts) {
    this.#gapTicks = restsWhenIdle ? Math.floor(Math.min(electionTicks / 3, heartbeatGapMaxMs / tickMs)) : 1
    this.#random = random
    this.#parts = parts
  }

  /** A leader rests only if every member is up to date, and every voter has responded to the previous heartbeat. */
  ticked(): void {
    const { node, ticker, quorumWithin } = this.#parts
    this.#quietTicks++
    if (!this.#isIdle) return
    const { raftState, commit } = node.basicStatus()
    if (raftState !== 'StateLeader' || commit < node.lastIndex() || node.behindCommit().length > 0) return
    const { voters, reachable } = quorumWithin(this.#gapTicks)
    if (reachable === voters) ticker.rest(this.#gapTicks)
  }

  /** Returns the ticks that this follower has slept through since the leader's previous message. */
  onLeaderMessage(): number {
    if (!this.#isIdle) return 0
    // The fraction keeps the followers' ticks apart, so that they do not split the vote.
    return this.#parts.ticker.rest(this.#gapTicks + 1 + this.#random())
  }

  /** Call on a write or an election. Returns to ticking at the normal rate. */
  busy(): void {
    this.#quietTicks = 0
    this.#parts.ticker.resume()
  }

  get #isIdle(): boolean {
    return this.#gapTicks > 1 && this.#quietTicks >= idleAfterTicks
  }
}
