import type { Message } from '../../core/index.js'

/** For this many election timeouts after a stall, the leader is expected to stall again. */
const rememberedTimeouts = 10
/** The longest extra wait for a leader that has stalled, in election timeouts. */
const graceTimeoutsMax = 2

/**
 * True for messages that only an active leader sends. One that has stepped down still sends vote requests, and extending the
 * timeout for those would prevent every election.
 */
export function provesLeadership({ type }: Message): boolean {
  return type === 'MsgHeartbeat' || type === 'MsgApp'
}

/**
 * Extends a Raft follower's election timeout while its leader is slow but alive. Under a CPU quota, a garbage collection can stop
 * a leader for a second, and an election would only add load. Shorter stalls come first, so for a while after one, the
 * timeout grows by the longest of them. Pure.
 *
 * A leader that has not stalled recently, or whose process is known to be dead, is replaced without extra delay.
 */
export class StallGrace {
  readonly #electionTicks: number
  #silentTicks = 0
  /** For how many more ticks the leader counts as having stalled recently. */
  #graceWindowTicks = 0
  #graceTicks = 0

  constructor(electionTicks: number) {
    this.#electionTicks = electionTicks
  }

  /** Counts passed ticks, and returns whether the election timer must ignore them. */
  excuses(ticks: number): boolean {
    this.#silentTicks += ticks
    return this.#graceWindowTicks > 0 && this.#silentTicks <= this.#graceTicks
  }

  /** @param sleptTicks Ticks that have passed without a call of `excuses`. */
  onLeaderMessage(sleptTicks: number): void {
    // Half a timeout is longer than the gap between the heartbeats of an idle leader.
    const hasStalled = this.#silentTicks >= Math.max(3, this.#electionTicks / 2)
    if (hasStalled) {
      const longestTicks = Math.max(this.#graceWindowTicks > 0 ? this.#graceTicks : 0, this.#silentTicks)
      this.#graceTicks = Math.min(longestTicks, graceTimeoutsMax * this.#electionTicks)
      this.#graceWindowTicks = rememberedTimeouts * this.#electionTicks
    } else this.#graceWindowTicks -= this.#silentTicks + sleptTicks
    this.#silentTicks = 0
  }

  /** The leader or this member's role has changed. */
  reset(): void {
    this.#silentTicks = 0
    this.#graceWindowTicks = 0
  }
}
