import type { Random } from '../../../base/random.js'
import type { BasicStatus } from '../../core/index.js'

/** Limit on consecutive early campaigns. If responses take longer than the early waits, further retries only discard them. */
const earlyMax = 2

export interface EarlyElectionParts {
  readonly electionTicks: number
  readonly random: Random
  status(): Pick<BasicStatus, 'raftState' | 'lead'>
  /** Asks for pre-votes. */
  campaign(): void
}

/**
 * Lets an unsuccessful candidate retry before its next election timeout. The vote may have been split, or a voter may have been
 * one tick short of giving up on its leader. Either case would otherwise cost another one to two timeouts.
 *
 * The first wait is 0.3 to 0.6 timeouts, the second is twice that, and then the normal timeout applies. Retries are pre-votes, so
 * no term increases and voters with an active leader ignore them (thesis §9.6).
 */
export class EarlyElection {
  readonly #parts: EarlyElectionParts
  #retries = 0
  #state: BasicStatus['raftState'] = 'StateFollower'
  /** Ticks until the next retry; undefined when this peer is not campaigning. */
  #ticksLeft: number | undefined

  constructor(parts: EarlyElectionParts) {
    this.#parts = parts
  }

  /** Call after each tick of the core. */
  tick(): void {
    const { raftState, lead } = this.#parts.status()
    // Restart the wait when a pre-candidate becomes a candidate, so that the real votes also get the full time.
    if (raftState !== this.#state) this.#ticksLeft = undefined
    this.#state = raftState
    if (raftState !== 'StatePreCandidate' && raftState !== 'StateCandidate') {
      this.#ticksLeft = undefined
      if (lead !== 0) this.#retries = 0
      return
    }
    this.#ticksLeft ??= this.#randomWaitTicks()
    if (this.#retries >= earlyMax || --this.#ticksLeft > 0) return
    this.#retries++
    this.#ticksLeft = this.#randomWaitTicks()
    this.#parts.campaign()
  }

  #randomWaitTicks(): number {
    const { electionTicks, random } = this.#parts
    return Math.max(2, Math.round(electionTicks * (0.3 + 0.3 * random()) * 2 ** this.#retries))
  }
}
