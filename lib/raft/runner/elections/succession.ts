import type { Clock } from '../../../base/clock.js'
import { type RaftId, Succession, type SuccessionCore } from '../../core/index.js'

/** Delay between the campaigns of voters that saw the leader die. Campaigning simultaneously would split the vote. */
const staggerMs = 40

/** The timer for fast failover. The decisions are made in core/succession.ts. */
export class SuccessionTurns {
  readonly #succession: Succession
  readonly #clock: Clock
  readonly #runGuarded: (turn: () => void) => void
  #cancelTurn: (() => void) | undefined

  /** @param runGuarded Runs the turn when its timer fires. */
  constructor(node: SuccessionCore, clock: Clock, runGuarded: (turn: () => void) => void) {
    this.#succession = new Succession(node)
    this.#clock = clock
    this.#runGuarded = runGuarded
  }

  /** Reports that the process of `id` is dead. May be called repeatedly. */
  dead(id: RaftId): void {
    const turn = this.#succession.dead(id)
    if (turn === undefined) return
    this.#cancelTurn = this.#clock.after(turn * staggerMs, () => {
      this.#runGuarded(() => this.#succession.turn())
    })
  }

  stop(): void {
    this.#cancelTurn?.()
  }
}
