import type { Clock } from '../../../base/clock.js'
import { type RaftId, Succession, type SuccessionCore } from '../../core/index.js'

/** Delay between the campaigns of voters that saw the leader die. Campaigning simultaneously would split the vote. */
const staggerMs = 40

/**
 * The timer for fast failover. When the Raft leader's process is known to be dead, the voters campaign one after another without
 * waiting for an election timeout. `core/succession.ts` decides this peer's place in that order.
 */
export class SuccessionTimer {
  readonly #succession: Succession
  readonly #clock: Clock
  readonly #runGuarded: (campaign: () => void) => void
  #cancelTimer: (() => void) | undefined

  /** @param runGuarded Runs the campaign when its timer fires. */
  constructor(node: SuccessionCore, clock: Clock, runGuarded: (campaign: () => void) => void) {
    this.#succession = new Succession(node)
    this.#clock = clock
    this.#runGuarded = runGuarded
  }

  /** Reports that the process of `id` is dead. May be called repeatedly. */
  dead(id: RaftId): void {
    const rank = this.#succession.dead(id)
    if (rank === undefined) return
    this.#cancelTimer = this.#clock.after(rank * staggerMs, () => {
      this.#runGuarded(() => this.#succession.turn())
    })
  }

  stop(): void {
    this.#cancelTimer?.()
  }
}
