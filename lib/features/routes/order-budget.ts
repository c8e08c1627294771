/**
 * Rate-limits each namespace's ACME certificate orders with a sliding window, because all namespaces share one account. The
 * counts are in memory, so a new leader starts from zero. Pure.
 */
import { hourMs } from '../../base/clock.js'

/** The period of Let's Encrypt's limit on new orders. */
const orderWindowMs = 3 * hourMs

export class AcmeOrderBudget {
  /** The times of each namespace's latest orders, oldest first. */
  readonly #orders = new Map<string, readonly number[]>()

  record(namespace: string, nowMs: number): void {
    for (const [each, times] of this.#orders) if ((times.at(-1) ?? 0) + orderWindowMs <= nowMs) this.#orders.delete(each)
    this.#orders.set(namespace, [...(this.#orders.get(namespace) ?? []).filter((atMs) => atMs + orderWindowMs > nowMs), nowMs])
  }

  /** The earliest time of the namespace's next order. */
  nextMs(namespace: string, limit: number): number {
    if (limit < 1) return Number.POSITIVE_INFINITY
    const oldestMs = this.#orders.get(namespace)?.at(-limit)
    return oldestMs === undefined ? 0 : oldestMs + orderWindowMs
  }
}
