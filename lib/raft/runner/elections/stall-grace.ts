import type { Message } from '../../core/index.js'

/** For this many election timeouts after a stall, the leader is expected to stall again. */
const rememberedTimeouts = 10
/** The extra wait for a leader that has stalled, in election timeouts. */
const graceTimeouts = 2

/**
 * True for messages that only an active leader sends. One that has stepped down still sends vote requests, and extending the
 * timeout for those would prevent every election.
 */
export function provesLeadership({ type }: Message): boolean {
  return type === 'MsgHeartbeat' || type === 'MsgApp'
}

/**
 * Extends a Raft follower's election timeout while its leader is slow but alive. Under a CPU quota, a garbage collection can stop
 * a leader for a second, and an election would only add load. Shorter stalls come first, so the extension applies for a while
 * after one. Pure.
 *
 * A leader that has not stalled recently, or whose process is known to be dead, is replaced without extra delay.
 */
export class StallGrace {
  readonly #electionTicks: number
  #silentTicks = 0
  /** For how many more ticks the leader counts as having stalled recently. */
  #graceWindowTicks = 0

  constructor(electionTicks: number) {
    this.#electionTicks = electionTicks
  }

  /** Counts passed ticks, and returns whether the election timer must ignore them. */
  excuses(ticks: number): boolean {
    this.#silentTicks += ticks
    return this.#graceWindowTicks > 0 && this.#silentTicks <= graceTimeouts * this.#electionTicks
  }

  /** @param sleptTicks Ticks that have passed without a call of `excuses`. */
  onLeaderMessage(sleptTicks: number): void {
    // Half a timeout is longer than the gap between the heartbeats of an idle leader.
    const hasStalled = this.#silentTicks >= Math.max(3, this.#electionTicks / 2)
    if (hasStalled) this.#graceWindowTicks = rememberedTimeouts * this.#electionTicks
    else this.#graceWindowTicks -= this.#silentTicks + sleptTicks
    this.#silentTicks = 0
  }

  /** The leader or this member's role has changed. */
  reset(): void {
    this.#silentTicks = 0
    this.#graceWindowTicks = 0
  }
}
