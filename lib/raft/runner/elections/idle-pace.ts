import type { Random } from '../../../base/random.js'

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

/**
 * Decides for how long an idle member sleeps. The leader sends one heartbeat for several ticks. Each heartbeat puts a follower's
 * timer off until after the next one is due, so that timer fires only if the leader is late. Ticks that were slept through still
 * count, which leaves the election timeout as it is.
 */
export class IdlePace {
  /** Ticks between two heartbeats of an idle leader. At least three heartbeats fit in an election timeout. */
  readonly leaderTicks: number
  readonly #random: Random
  #quietTicks = 0

  constructor({ tickMs, electionTicks, restsWhenIdle, random }: Timing) {
    this.leaderTicks = restsWhenIdle ? Math.floor(Math.min(electionTicks / 3, heartbeatGapMaxMs / tickMs)) : 1
    this.#random = random
  }

  get isIdle(): boolean {
    return this.leaderTicks > 1 && this.#quietTicks >= idleAfterTicks
  }

  /** The fraction keeps the followers' ticks apart, so that they do not split the vote. */
  followerTicks(): number {
    return this.leaderTicks + 1 + this.#random()
  }

  tick(): void {
    this.#quietTicks++
  }

  busy(): void {
    this.#quietTicks = 0
  }
}
