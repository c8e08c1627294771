import type { NodeId } from '../../base/ids.js'

/** A penalty halves in this time. */
const halfLifeMs = 60_000
/** A member counts as degraded once its penalty reaches this value. */
const suppressAt = 5
/** A degraded member recovers when its penalty decays to this value. */
const reuseAt = 2
const membersMax = 4096

/**
 * Flap damping. Each failure or pause adds one to a penalty that halves every minute. A live member over the limit counts as
 * degraded, so that it gets no new work.
 * @see ringpop's damping, after BGP route flap damping (RFC 2439)
 */
export class FlapDamper {
  /**
   * Each penalty is stored as log2 of its value at time 0, which decay does not change. One number per member saves memory when a
   * partition penalises thousands.
   */
  readonly #penalties = new Map<NodeId, number>()
  readonly #damped = new Set<NodeId>()

  penalise(id: NodeId, nowMs: number): void {
    const penalty = this.#penaltyOf(id, nowMs) + 1
    if (this.#penalties.size >= membersMax && !this.#penalties.has(id)) return
    this.#penalties.set(id, Math.log2(penalty) + nowMs / halfLifeMs)
    if (penalty >= suppressAt) this.#damped.add(id)
  }

  isDamped(id: NodeId, nowMs: number): boolean {
    return this.#damped.has(id) && this.#penaltyOf(id, nowMs) > reuseAt
  }

  /** Drops decayed penalties and returns the members that are no longer damped. */
  prune(nowMs: number): NodeId[] {
    for (const id of this.#penalties.keys()) if (this.#penaltyOf(id, nowMs) < 0.1) this.#penalties.delete(id)
    const released = [...this.#damped].filter((id) => this.#penaltyOf(id, nowMs) <= reuseAt)
    for (const id of released) this.#damped.delete(id)
    return released
  }

  #penaltyOf(id: NodeId, nowMs: number): number {
    const penalty = this.#penalties.get(id)
    return penalty === undefined ? 0 : 2 ** (penalty - nowMs / halfLifeMs)
  }
}
